//! The functions and operators of `inet`, `cidr` and `macaddr`.

use phantom_base::{Error, Result, sqlstate};
use phantom_types::packed::address::{Address, MAC_BYTES, MAC_FILLER, widened_mac};
use phantom_types::packed::bytes_of;
use phantom_types::{Datum, TypeId};

use crate::builtins::definition::{Function, function};
use crate::builtins::lanes::{Int4, Int8, Kind};
use crate::{Kernel, oids};

fn address(value: &Datum) -> Address {
    Address::of(bytes_of(value))
}

fn invalid(message: impl Into<String>) -> Error {
    Error::new(sqlstate::INVALID_PARAMETER_VALUE, message)
}

fn out_of_range() -> Error {
    Error::new(sqlstate::NUMERIC_VALUE_OUT_OF_RANGE, "result is out of range")
}

/// Two addresses of one family, for the operation `verb`.
fn pair(arguments: &[Datum], verb: &str) -> Result<(Address, Address)> {
    let (a, b) = (address(&arguments[0]), address(&arguments[1]));
    match verb {
        _ if a.width == b.width => Ok((a, b)),
        "merge" => Err(invalid("cannot merge addresses from different families")),
        _ => Err(invalid(format!("cannot {verb} inet values of different sizes"))),
    }
}

/// Whether one network includes another. With `is_strict`, it must be larger.
fn includes(whole: &Datum, part: &Datum, is_strict: bool) -> bool {
    let (whole, part) = (address(whole), address(part));
    whole.includes(part) && !(is_strict && whole.mask == part.mask)
}

/// The single host with a number that is computed from an address.
fn host(value: &Datum, number: fn(Address) -> u128) -> Datum {
    let of = address(value);
    Address { number: number(of) & of.all_bits(), mask: of.width, ..of }.pack(TypeId::INET)
}

fn with_mask(arguments: &[Datum]) -> Result<Address> {
    let (of, wanted) = (address(&arguments[0]), Int4::of(&arguments[1]));
    let mask = if wanted == -1 { Some(of.width) } else { u8::try_from(wanted).ok() };
    let mask = mask.filter(|mask| *mask <= of.width);
    Ok(Address {
        mask: mask.ok_or_else(|| invalid(format!("invalid mask length: {wanted}")))?,
        ..of
    })
}

/// The smallest network that includes two others.
fn merge(arguments: &[Datum]) -> Result<Datum> {
    let (a, b) = pair(arguments, "merge")?;
    let common = (a.number ^ b.number).leading_zeros() as u8 - (128 - a.width);
    Ok(Address { mask: common.min(a.mask).min(b.mask), ..a }.network().pack(TypeId::CIDR))
}

fn bitwise(arguments: &[Datum], verb: &str, of: fn(u128, u128) -> u128) -> Result<Datum> {
    let (a, b) = pair(arguments, verb)?;
    Ok(Address { number: of(a.number, b.number), mask: a.mask.max(b.mask), ..a }.pack(TypeId::INET))
}

fn inverted(of: Address) -> Address {
    Address { number: of.number ^ of.all_bits(), ..of }
}

fn plus(value: &Datum, more: i128) -> Result<Datum> {
    let of = address(value);
    let number = of.number.checked_add_signed(more).filter(|number| *number <= of.all_bits());
    Ok(Address { number: number.ok_or_else(out_of_range)?, ..of }.pack(TypeId::INET))
}

/// As in PostgreSQL, the difference of IPv6 addresses wraps around.
fn difference(arguments: &[Datum]) -> Result<Datum> {
    let (a, b) = pair(arguments, "subtract")?;
    i64::try_from(a.number.wrapping_sub(b.number) as i128)
        .map(Datum::Int8)
        .map_err(|_| out_of_range())
}

/// The MAC address whose bytes are computed from their position and those of the first and last argument.
fn mac(arguments: &[Datum], of: fn(usize, u8, u8) -> u8) -> Datum {
    let pairs = bytes_of(&arguments[0]).iter().zip(bytes_of(&arguments[arguments.len() - 1]));
    let bytes: Vec<u8> = pairs.enumerate().map(|(at, (a, b))| of(at, *a, *b)).collect();
    Datum::packed(if bytes.len() == MAC_BYTES { TypeId::MACADDR } else { TypeId::MACADDR8 }, bytes)
}

fn narrowed_mac(bytes: &[u8]) -> Result<Datum> {
    if bytes[3..5] != MAC_FILLER {
        let message = "macaddr8 data out of range to convert to macaddr";
        return Err(Error::new(sqlstate::NUMERIC_VALUE_OUT_OF_RANGE, message)
            .with_hint("The address must have the form xx:xx:xx:ff:fe:xx:xx:xx."));
    }
    Ok(Datum::packed(TypeId::MACADDR, [&bytes[..3], &bytes[5..]].concat()))
}

kernels! {
    NETWORK_SUB = |it, _| Ok(Datum::Bool(includes(&it[1], &it[0], true)));
    NETWORK_SUBEQ = |it, _| Ok(Datum::Bool(includes(&it[1], &it[0], false)));
    NETWORK_SUP = |it, _| Ok(Datum::Bool(includes(&it[0], &it[1], true)));
    NETWORK_SUPEQ = |it, _| Ok(Datum::Bool(includes(&it[0], &it[1], false)));
    NETWORK_OVERLAP = |it, _| Ok(Datum::Bool(includes(&it[0], &it[1], false) || includes(&it[1], &it[0], false)));
    INET_ABBREV = |it, _| Ok(Datum::text(&address(&it[0]).text(false)));
    CIDR_ABBREV = |it, _| Ok(Datum::text(&address(&it[0]).abbreviated()));
    NETWORK_HOST = |it, _| Ok(Datum::text(&address(&it[0]).host()));
    NETWORK_SHOW = |it, _| Ok(Datum::text(&address(&it[0]).text(true)));
    TO_BPCHAR = |it, _| Ok(Datum::Padded(address(&it[0]).text(true).into()));
    NETWORK_MASKLEN = |it, _| Ok(Datum::Int4(address(&it[0]).mask.into()));
    NETWORK_FAMILY = |it, _| Ok(Datum::Int4(if address(&it[0]).width == 32 { 4 } else { 6 }));
    NETWORK_NETWORK = |it, _| Ok(address(&it[0]).network().pack(TypeId::CIDR));
    NETWORK_BROADCAST = |it, _| Ok(address(&it[0]).broadcast().pack(TypeId::INET));
    NETWORK_NETMASK = |it, _| Ok(host(&it[0], |of| !of.host_bits()));
    NETWORK_HOSTMASK = |it, _| Ok(host(&it[0], Address::host_bits));
    INET_SET_MASKLEN = |it, _| Ok(with_mask(it)?.pack(TypeId::INET));
    CIDR_SET_MASKLEN = |it, _| Ok(with_mask(it)?.network().pack(TypeId::CIDR));
    INET_SAME_FAMILY = |it, _| Ok(Datum::Bool(address(&it[0]).width == address(&it[1]).width));
    INET_MERGE = |it, _| merge(it);
    INETNOT = |it, _| Ok(inverted(address(&it[0])).pack(TypeId::INET));
    INETAND = |it, _| bitwise(it, "AND", |a, b| a & b);
    INETOR = |it, _| bitwise(it, "OR", |a, b| a | b);
    INETPL = |it, _| plus(&it[0], Int8::of(&it[1]).into());
    INT8PL_INET = |it, _| plus(&it[1], Int8::of(&it[0]).into());
    INETMI_INT8 = |it, _| plus(&it[0], -i128::from(Int8::of(&it[1])));
    INETMI = |it, _| difference(it);
    MACADDR_TRUNC = |it, _| Ok(mac(it, |at, byte, _| if at < 3 { byte } else { 0 }));
    MACADDR_WIDEN = |it, _| Ok(widened_mac(bytes_of(&it[0])));
    MACADDR_NARROW = |it, _| narrowed_mac(bytes_of(&it[0]));
    MACADDR_SET7BIT = |it, _| Ok(mac(it, |at, byte, _| if at == 0 { byte | 2 } else { byte }));
    MACADDR_NOT = |it, _| Ok(mac(it, |_, byte, _| !byte));
    MACADDR_AND = |it, _| Ok(mac(it, |_, a, b| a & b));
    MACADDR_OR = |it, _| Ok(mac(it, |_, a, b| a | b));
}

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("abbrev(inet)", INET_ABBREV),
    function("abbrev(cidr)", CIDR_ABBREV),
    function("set_masklen(inet, int4)", INET_SET_MASKLEN),
    function("set_masklen(cidr, int4)", CIDR_SET_MASKLEN),
    function("network(inet)", NETWORK_NETWORK),
    function("netmask(inet)", NETWORK_NETMASK),
    function("masklen(inet)", NETWORK_MASKLEN),
    function("broadcast(inet)", NETWORK_BROADCAST),
    function("host(inet)", NETWORK_HOST),
    function("family(inet)", NETWORK_FAMILY),
    function("text(inet)", NETWORK_SHOW),
    function("trunc(macaddr)", MACADDR_TRUNC),
    function("macaddr_eq(macaddr, macaddr)", super::EQ),
    function("macaddr_lt(macaddr, macaddr)", super::LT),
    function("macaddr_le(macaddr, macaddr)", super::LE),
    function("macaddr_gt(macaddr, macaddr)", super::GT),
    function("macaddr_ge(macaddr, macaddr)", super::GE),
    function("macaddr_ne(macaddr, macaddr)", super::NE),
    function("macaddr_cmp(macaddr, macaddr)", super::CMP),
    function("network_eq(inet, inet)", super::EQ),
    function("network_lt(inet, inet)", super::LT),
    function("network_le(inet, inet)", super::LE),
    function("network_gt(inet, inet)", super::GT),
    function("network_ge(inet, inet)", super::GE),
    function("network_ne(inet, inet)", super::NE),
    function("network_cmp(inet, inet)", super::CMP),
    function("network_sub(inet, inet)", NETWORK_SUB),
    function("network_subeq(inet, inet)", NETWORK_SUBEQ),
    function("network_sup(inet, inet)", NETWORK_SUP),
    function("network_supeq(inet, inet)", NETWORK_SUPEQ),
    function("hostmask(inet)", NETWORK_HOSTMASK),
    function("cidr(inet)", NETWORK_NETWORK),
    function("inetnot(inet)", INETNOT),
    function("inetand(inet, inet)", INETAND),
    function("inetor(inet, inet)", INETOR),
    function("inetpl(inet, int8)", INETPL),
    function("int8pl_inet(int8, inet)", INT8PL_INET),
    function("inetmi_int8(inet, int8)", INETMI_INT8),
    function("inetmi(inet, inet)", INETMI),
    function("macaddr_not(macaddr)", MACADDR_NOT),
    function("macaddr_and(macaddr, macaddr)", MACADDR_AND),
    function("macaddr_or(macaddr, macaddr)", MACADDR_OR),
    function("network_overlap(inet, inet)", NETWORK_OVERLAP),
    function("inet_merge(inet, inet)", INET_MERGE),
    function("inet_same_family(inet, inet)", INET_SAME_FAMILY),
    function("(cidr) -> inet", super::RETYPE).oid(oids::CIDR_TO_INET),
    function("(cidr) -> text", NETWORK_SHOW).oid(9861),
    function("(inet) -> bpchar", TO_BPCHAR).oid(9862),
    function("(cidr) -> bpchar", TO_BPCHAR).oid(9865),
    function("macaddr8_eq(macaddr8, macaddr8)", super::EQ),
    function("macaddr8_ne(macaddr8, macaddr8)", super::NE),
    function("macaddr8_lt(macaddr8, macaddr8)", super::LT),
    function("macaddr8_le(macaddr8, macaddr8)", super::LE),
    function("macaddr8_gt(macaddr8, macaddr8)", super::GT),
    function("macaddr8_ge(macaddr8, macaddr8)", super::GE),
    function("macaddr8_not(macaddr8)", MACADDR_NOT),
    function("macaddr8_and(macaddr8, macaddr8)", MACADDR_AND),
    function("macaddr8_or(macaddr8, macaddr8)", MACADDR_OR),
    function("macaddr8_set7bit(macaddr8)", MACADDR_SET7BIT),
    function("macaddr8_cmp(macaddr8, macaddr8)", super::CMP),
    function("trunc(macaddr8)", MACADDR_TRUNC),
    function("macaddr8(macaddr)", MACADDR_WIDEN),
    function("macaddr(macaddr8)", MACADDR_NARROW),
];
