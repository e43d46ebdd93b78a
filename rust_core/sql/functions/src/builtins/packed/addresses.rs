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

/// The address of a single host, whose bits `number` computes from the given address.
fn host(value: &Datum, number: fn(Address) -> u128) -> Datum {
    let inet = address(value);
    Address { number: number(inet) & inet.all_bits(), mask: inet.width, ..inet }.pack(TypeId::INET)
}

fn with_mask(arguments: &[Datum]) -> Result<Address> {
    let (inet, wanted) = (address(&arguments[0]), Int4::of(&arguments[1]));
    let mask = if wanted == -1 { Some(inet.width) } else { u8::try_from(wanted).ok() };
    let mask = mask.filter(|mask| *mask <= inet.width);
    Ok(Address {
        mask: mask.ok_or_else(|| invalid(format!("invalid mask length: {wanted}")))?,
        ..inet
    })
}

/// The smallest network that includes two others.
fn merge(arguments: &[Datum]) -> Result<Datum> {
    let (a, b) = pair(arguments, "merge")?;
    let common = (a.number ^ b.number).leading_zeros() as u8 - (128 - a.width);
    Ok(Address { mask: common.min(a.mask).min(b.mask), ..a }.network().pack(TypeId::CIDR))
}

fn bitwise(arguments: &[Datum], verb: &str, combine: fn(u128, u128) -> u128) -> Result<Datum> {
    let (a, b) = pair(arguments, verb)?;
    Ok(Address { number: combine(a.number, b.number), mask: a.mask.max(b.mask), ..a }
        .pack(TypeId::INET))
}

fn inverted(inet: Address) -> Address {
    Address { number: inet.number ^ inet.all_bits(), ..inet }
}

fn plus(value: &Datum, offset: i128) -> Result<Datum> {
    let inet = address(value);
    let number = inet.number.checked_add_signed(offset).filter(|number| *number <= inet.all_bits());
    Ok(Address { number: number.ok_or_else(out_of_range)?, ..inet }.pack(TypeId::INET))
}

/// As in PostgreSQL, the difference of IPv6 addresses wraps around.
fn difference(arguments: &[Datum]) -> Result<Datum> {
    let (a, b) = pair(arguments, "subtract")?;
    i64::try_from(a.number.wrapping_sub(b.number) as i128)
        .map(Datum::Int8)
        .map_err(|_| out_of_range())
}

/// Builds a MAC address byte by byte. `combine` gets the position, and the bytes there of the first and the
/// last argument.
fn mac(arguments: &[Datum], combine: fn(usize, u8, u8) -> u8) -> Datum {
    let pairs = bytes_of(&arguments[0]).iter().zip(bytes_of(&arguments[arguments.len() - 1]));
    let bytes: Vec<u8> = pairs.enumerate().map(|(at, (a, b))| combine(at, *a, *b)).collect();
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
    NETWORK_SUB = |arguments, _| Ok(Datum::Bool(includes(&arguments[1], &arguments[0], true)));
    NETWORK_SUBEQ = |arguments, _| Ok(Datum::Bool(includes(&arguments[1], &arguments[0], false)));
    NETWORK_SUP = |arguments, _| Ok(Datum::Bool(includes(&arguments[0], &arguments[1], true)));
    NETWORK_SUPEQ = |arguments, _| Ok(Datum::Bool(includes(&arguments[0], &arguments[1], false)));
    NETWORK_OVERLAP = |arguments, _| Ok(Datum::Bool(includes(&arguments[0], &arguments[1], false) || includes(&arguments[1], &arguments[0], false)));
    INET_ABBREV = |arguments, _| Ok(Datum::text(&address(&arguments[0]).text(false)));
    CIDR_ABBREV = |arguments, _| Ok(Datum::text(&address(&arguments[0]).abbreviated()));
    NETWORK_HOST = |arguments, _| Ok(Datum::text(&address(&arguments[0]).host()));
    NETWORK_SHOW = |arguments, _| Ok(Datum::text(&address(&arguments[0]).text(true)));
    TO_BPCHAR = |arguments, _| Ok(Datum::Padded(address(&arguments[0]).text(true).into()));
    NETWORK_MASKLEN = |arguments, _| Ok(Datum::Int4(address(&arguments[0]).mask.into()));
    NETWORK_FAMILY = |arguments, _| Ok(Datum::Int4(if address(&arguments[0]).width == 32 { 4 } else { 6 }));
    NETWORK_NETWORK = |arguments, _| Ok(address(&arguments[0]).network().pack(TypeId::CIDR));
    NETWORK_BROADCAST = |arguments, _| Ok(address(&arguments[0]).broadcast().pack(TypeId::INET));
    NETWORK_NETMASK = |arguments, _| Ok(host(&arguments[0], |of| !of.host_bits()));
    NETWORK_HOSTMASK = |arguments, _| Ok(host(&arguments[0], Address::host_bits));
    INET_SET_MASKLEN = |arguments, _| Ok(with_mask(arguments)?.pack(TypeId::INET));
    CIDR_SET_MASKLEN = |arguments, _| Ok(with_mask(arguments)?.network().pack(TypeId::CIDR));
    INET_SAME_FAMILY = |arguments, _| Ok(Datum::Bool(address(&arguments[0]).width == address(&arguments[1]).width));
    INET_MERGE = |arguments, _| merge(arguments);
    INETNOT = |arguments, _| Ok(inverted(address(&arguments[0])).pack(TypeId::INET));
    INETAND = |arguments, _| bitwise(arguments, "AND", |a, b| a & b);
    INETOR = |arguments, _| bitwise(arguments, "OR", |a, b| a | b);
    INETPL = |arguments, _| plus(&arguments[0], Int8::of(&arguments[1]).into());
    INT8PL_INET = |arguments, _| plus(&arguments[1], Int8::of(&arguments[0]).into());
    INETMI_INT8 = |arguments, _| plus(&arguments[0], -i128::from(Int8::of(&arguments[1])));
    INETMI = |arguments, _| difference(arguments);
    MACADDR_TRUNC = |arguments, _| Ok(mac(arguments, |at, byte, _| if at < 3 { byte } else { 0 }));
    MACADDR_WIDEN = |arguments, _| Ok(widened_mac(bytes_of(&arguments[0])));
    MACADDR_NARROW = |arguments, _| narrowed_mac(bytes_of(&arguments[0]));
    MACADDR_SET7BIT = |arguments, _| Ok(mac(arguments, |at, byte, _| if at == 0 { byte | 2 } else { byte }));
    MACADDR_NOT = |arguments, _| Ok(mac(arguments, |_, byte, _| !byte));
    MACADDR_AND = |arguments, _| Ok(mac(arguments, |_, a, b| a & b));
    MACADDR_OR = |arguments, _| Ok(mac(arguments, |_, a, b| a | b));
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
