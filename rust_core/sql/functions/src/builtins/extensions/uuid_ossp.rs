//! UUIDs of versions 1, 3, 4 and 5, and the standard namespaces (RFC 9562).

use phantom_types::Datum;

use super::fill_random;
use crate::Kernel;
use crate::builtins::definition::{Function, function};
use crate::builtins::digest::Algorithm;

/// Intervals of 100 ns from 1582-10-15 to 2000-01-01.
const GREGORIAN_TICKS: i64 = 131_659_776_000_000_000;
/// The namespace of DNS. The others differ in the fourth byte.
const NAMESPACE: u128 = 0x6ba7_b810_9dad_11d1_80b4_00c0_4fd4_30c8;

/// Sets the version and variant bits of a UUID.
pub(crate) fn versioned(mut uuid: [u8; 16], version: u8) -> Datum {
    uuid[6] = uuid[6] & 0x0F | version << 4;
    uuid[8] = uuid[8] & 0x3F | 0x80;
    Datum::Uuid(uuid)
}

fn of_name(arguments: &[Datum], hash: Algorithm, version: u8) -> Datum {
    let [Datum::Uuid(namespace), Datum::Text(name)] = arguments else {
        unreachable!("unexpected UUID arguments {arguments:?}")
    };
    let digest = hash.digest(&[namespace, name.as_bytes()]);
    versioned(*digest.first_chunk().expect("a digest has 16 bytes or more"), version)
}

fn namespace(number: u128) -> Datum {
    Datum::Uuid((NAMESPACE + (number << 96)).to_be_bytes())
}

/// A version 1 UUID for the statement's time. Clock sequence and node are random, and the node is
/// marked as not being a real address.
const V1: Kernel = Kernel::scalar(|_, cx| {
    let mut uuid = [0; 16];
    let time = cx.statement_time.wrapping_mul(10).wrapping_add(GREGORIAN_TICKS).to_be_bytes();
    uuid[..8].copy_from_slice(&[&time[4..], &time[2..4], &time[..2]].concat());
    fill_random(&mut uuid[8..], cx);
    uuid[10] |= 0x03;
    Ok(versioned(uuid, 1))
});
const V3: Kernel = Kernel::scalar(|arguments, _| Ok(of_name(arguments, Algorithm::Md5, 3)));
/// All but six bits are random. This is `gen_random_uuid` too.
pub(crate) const V4: Kernel = Kernel::scalar(|_, cx| {
    let mut uuid = [0; 16];
    fill_random(&mut uuid, cx);
    Ok(versioned(uuid, 4))
});
const V5: Kernel = Kernel::scalar(|arguments, _| Ok(of_name(arguments, Algorithm::Sha1, 5)));
const NIL: Kernel = Kernel::scalar(|_, _| Ok(Datum::Uuid([0; 16])));
const NS_DNS: Kernel = Kernel::scalar(|_, _| Ok(namespace(0)));
const NS_URL: Kernel = Kernel::scalar(|_, _| Ok(namespace(1)));
const NS_OID: Kernel = Kernel::scalar(|_, _| Ok(namespace(2)));
const NS_X500: Kernel = Kernel::scalar(|_, _| Ok(namespace(4)));

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("gen_random_uuid()", V4),
    function("uuid_nil() -> uuid", NIL).extension_oid(9560),
    function("uuid_ns_dns() -> uuid", NS_DNS).extension_oid(9561),
    function("uuid_ns_url() -> uuid", NS_URL).extension_oid(9562),
    function("uuid_ns_oid() -> uuid", NS_OID).extension_oid(9563),
    function("uuid_ns_x500() -> uuid", NS_X500).extension_oid(9564),
    function("uuid_generate_v1() -> uuid volatile", V1).extension_oid(9565),
    function("uuid_generate_v1mc() -> uuid volatile", V1).extension_oid(9566),
    function("uuid_generate_v3(uuid, text) -> uuid", V3).extension_oid(9567),
    function("uuid_generate_v4() -> uuid volatile", V4).extension_oid(9568),
    function("uuid_generate_v5(uuid, text) -> uuid", V5).extension_oid(9569),
];
