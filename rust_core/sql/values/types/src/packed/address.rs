//! `inet`, `cidr` and `macaddr`.
//!
//! An IP address is packed as its width in bits, its network, the length of its mask, and the address
//! itself. That is PostgreSQL's order. A `macaddr` is its six bytes.

use std::fmt::Write as _;
use std::net::{Ipv4Addr, Ipv6Addr};

use phantom_base::{Error, Result, sqlstate};

use crate::lexical::{TO_STRING, invalid_input, too_short};
use crate::{Datum, TypeId};

/// The size of a `macaddr`.
pub const MAC_BYTES: usize = 6;

/// An IPv4 or IPv6 address, with the length of its network's mask.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Address {
    /// 32 or 128.
    pub width: u8,
    /// The bits of the address.
    pub number: u128,
    /// The length of the network's prefix, in bits.
    pub mask: u8,
}

fn number_of(bytes: &[u8]) -> u128 {
    bytes.iter().fold(0, |number, byte| number << 8 | u128::from(*byte))
}

/// Parses decimal digits without a sign.
fn decimal(digits: &str) -> Option<u8> {
    digits.bytes().all(|byte| byte.is_ascii_digit()).then(|| digits.parse().ok())?
}

impl Address {
    /// Reads the stored form; `None` if it is malformed.
    pub fn unpack(packed: &[u8]) -> Option<Self> {
        let (&width, rest) = packed.split_first()?;
        let (&mask, address) = rest.get(usize::from(width / 8)..)?.split_first()?;
        let is_whole = matches!(width, 32 | 128) && address.len() == usize::from(width / 8);
        (is_whole && mask <= width).then(|| Self { width, number: number_of(address), mask })
    }

    /// Like `unpack`, for bytes that were checked.
    pub fn of(packed: &[u8]) -> Self {
        Self::unpack(packed).expect("the bytes were checked when they were read")
    }

    /// The stored form, as an `inet` or a `cidr`.
    pub fn pack(self, ty: TypeId) -> Datum {
        Datum::packed(ty, [self.network_key(), self.octets()].concat())
    }

    /// The beginning of its packed form, which all addresses of its network share.
    pub fn network_key(self) -> Vec<u8> {
        [&[self.width], &*self.network().octets(), &[self.mask]].concat()
    }

    fn octets(self) -> Vec<u8> {
        self.number.to_be_bytes()[16 - usize::from(self.width / 8)..].to_vec()
    }

    /// The greatest address of its family.
    pub fn all_bits(self) -> u128 {
        u128::MAX >> (128 - self.width)
    }

    /// The bits after its mask.
    pub fn host_bits(self) -> u128 {
        self.all_bits().checked_shr(self.mask.into()).unwrap_or(0)
    }

    /// The address with all host bits cleared.
    #[must_use]
    pub fn network(self) -> Self {
        Self { number: self.number & !self.host_bits(), ..self }
    }

    /// The address with all host bits set.
    #[must_use]
    pub fn broadcast(self) -> Self {
        Self { number: self.number | self.host_bits(), ..self }
    }

    /// Whether its network includes that of another address.
    pub fn includes(self, other: Self) -> bool {
        self.mask <= other.mask && self.network() == Self { mask: self.mask, ..other }.network()
    }

    /// Its text without a mask.
    pub fn host(self) -> String {
        let last = Ipv4Addr::from(self.number as u32);
        match (self.width, self.number >> 16) {
            (32, _) => last.to_string(),
            (_, 1..=0xFFFF) => format!("::{last}"),
            _ => Ipv6Addr::from(self.number).to_string(),
        }
    }

    /// Its text. The mask of a single host is left out, unless `has_mask` is set.
    pub fn text(self, has_mask: bool) -> String {
        if has_mask || self.mask < self.width {
            format!("{}/{}", self.host(), self.mask)
        } else {
            self.host()
        }
    }

    /// The text of a network without the parts after its mask.
    pub fn abbreviated(self) -> String {
        if self.width == 32 {
            let octets = self.octets().into_iter().take(self.mask.div_ceil(8).max(1).into());
            let octets: Vec<String> = octets.map(|octet| octet.to_string()).collect();
            return format!("{}/{}", octets.join("."), self.mask);
        }
        let all = Ipv6Addr::from(self.number).segments();
        let groups = &all[..self.mask.div_ceil(16).max(2).into()];
        let zeros = |at: &usize| groups[*at..].iter().take_while(|group| **group == 0).count();
        let start = (0..groups.len()).rev().max_by_key(zeros).filter(|at| zeros(at) > 0);
        let joined = |part: &[u16]| {
            part.iter().map(|group| format!("{group:x}")).collect::<Vec<_>>().join(":")
        };
        match start {
            _ if groups.len() == all.len() && matches!(self.number >> 32, 0 | 0xFFFF) => {
                self.text(true)
            }
            Some(at) => format!(
                "{}::{}/{}",
                joined(&groups[..at]),
                joined(&groups[at + zeros(&at)..]),
                self.mask
            ),
            None => format!("{}/{}", joined(groups), self.mask),
        }
    }

    /// Reads an IPv4 address. A network may lack its last octets, and gets the mask of its class.
    fn read_v4(text: &str, mask: Option<u8>, is_network: bool) -> Option<Self> {
        let hex = text.strip_prefix("0x").or(text.strip_prefix("0X")).filter(|_| is_network);
        let mut octets: Vec<u8> = if let Some(digits) = hex {
            let digit =
                |byte: Option<&u8>| byte.map_or(Some(0), |byte| char::from(*byte).to_digit(16));
            let octet = |pair: &[u8]| Some((digit(pair.first())? << 4 | digit(pair.get(1))?) as u8);
            digits.as_bytes().chunks(2).map(octet).collect::<Option<_>>()?
        } else {
            let dotless = text.strip_suffix('.').filter(|_| !is_network && mask.is_none());
            dotless.unwrap_or(text).split('.').map(decimal).collect::<Option<_>>()?
        };
        let given = 8 * u8::try_from(octets.len()).ok().filter(|count| (1..=4).contains(count))?;
        let mask = match (mask, octets[0]) {
            (Some(mask), _) => (is_network || mask < given + 8).then_some(mask)?,
            (None, _) if !is_network => (given == 32).then_some(32)?,
            (None, 224) if given == 8 => 4,
            (None, 240..) => 32,
            (None, 192..224) => given.max(24),
            (None, 128..192) => given.max(16),
            (None, _) => given,
        };
        octets.resize(4, 0);
        Some(Self { width: 32, number: number_of(&octets), mask })
    }

    /// Parses the text of an `inet` or a `cidr`.
    pub fn read_text(ty: TypeId, text: &str) -> Result<Self> {
        let read = || {
            let (host, mask) = match text.split_once('/') {
                Some((host, mask)) => (host, Some(decimal(mask)?)),
                None => (text, None),
            };
            if !host.contains(':') {
                return Self::read_v4(host, mask, ty == TypeId::CIDR);
            }
            let number = host.parse::<Ipv6Addr>().ok()?.into();
            Some(Self { width: 128, number, mask: mask.unwrap_or(128) })
        };
        let address = read()
            .filter(|address| address.mask <= address.width)
            .ok_or_else(|| invalid_input(ty, text))?;
        if ty == TypeId::CIDR && address != address.network() {
            let message = format!("invalid cidr value: \"{text}\"");
            return Err(Error::new(sqlstate::INVALID_TEXT_REPRESENTATION, message)
                .with_detail("Value has bits set to right of mask."));
        }
        Ok(address)
    }

    /// Appends its family, its mask, whether it is a `cidr`, and its length and bytes.
    pub fn write_binary(self, ty: TypeId, out: &mut Vec<u8>) {
        // PostgreSQL's binary form has the family 2 for IPv4, and 3 for IPv6.
        let family = if self.width == 32 { 2 } else { 3 };
        out.extend([family, self.mask, u8::from(ty == TypeId::CIDR), self.width / 8]);
        out.extend(self.octets());
    }

    /// Reads PostgreSQL's binary form of an `inet` or a `cidr`.
    pub fn read_binary(ty: TypeId, bytes: &[u8]) -> Result<Self> {
        let (&[family, mask, _, length], octets) =
            bytes.split_first_chunk().ok_or_else(too_short)?;
        let address =
            Self { width: if family == 2 { 32 } else { 128 }, number: number_of(octets), mask };
        let wrong = match family {
            2 | 3 if mask > address.width => "bits in ",
            2 | 3 if length != address.width / 8 || octets.len() != length.into() => "length in ",
            2 | 3 if ty == TypeId::CIDR && address != address.network() => "",
            2 | 3 => return Ok(address),
            _ => "address family in ",
        };
        let message = format!("invalid {wrong}external \"{}\" value", ty.name());
        Err(Error::new(sqlstate::INVALID_BINARY_REPRESENTATION, message))
    }
}

pub(crate) fn write_mac(bytes: &[u8], out: &mut String) {
    for (at, byte) in bytes.iter().enumerate() {
        write!(out, "{}{byte:02x}", if at == 0 { "" } else { ":" }).expect(TO_STRING);
    }
}

/// Reads six octets between colons or hyphens, or twelve digits in one, two or three groups.
pub(crate) fn read_mac(text: &str) -> Result<Vec<u8>> {
    let separator = text.chars().find(|c| ":-.".contains(*c)).unwrap_or(':');
    let groups: Vec<&str> = text.trim().split(separator).collect();
    let is_hex =
        |group: &&str| !group.is_empty() && group.bytes().all(|byte| byte.is_ascii_hexdigit());
    let is_even = groups.iter().all(|group| group.len() * groups.len() == 2 * MAC_BYTES);
    match (groups.len(), separator) {
        _ if !groups.iter().all(is_hex) => Err(invalid_input(TypeId::MACADDR, text)),
        (MAC_BYTES, ':' | '-') => {
            let octets = groups.iter().map(|group| u8::from_str_radix(group, 16).ok());
            octets.collect::<Option<_>>().ok_or_else(|| {
                let message = format!("invalid octet value in \"macaddr\" value: \"{text}\"");
                Error::new(sqlstate::NUMERIC_VALUE_OUT_OF_RANGE, message)
            })
        }
        (1 | 2, ':' | '-') | (3, '.' | '-') if is_even => {
            let number =
                u64::from_str_radix(&groups.concat(), 16).expect("a MAC address has twelve digits");
            Ok(number.to_be_bytes()[8 - MAC_BYTES..].to_vec())
        }
        _ => Err(invalid_input(TypeId::MACADDR, text)),
    }
}

/// The middle bytes of a `macaddr8` that stands for a `macaddr`.
pub const MAC_FILLER: [u8; 2] = [0xff, 0xfe];

/// The `macaddr8` of six octets.
pub fn widened_mac(bytes: &[u8]) -> Datum {
    Datum::packed(TypeId::MACADDR8, [&bytes[..3], &MAC_FILLER, &bytes[3..]].concat())
}

/// Reads six or eight pairs of digits. One kind of separator may follow any pair.
pub(crate) fn read_mac8(text: &str) -> Result<Datum> {
    let separator = text.chars().find(|c| ":-.".contains(*c)).unwrap_or(':');
    let mut rest = text.trim_ascii();
    let mut octets = Vec::new();
    while let Some((pair, after)) = rest.split_at_checked(2).filter(|_| !rest.starts_with('+'))
        && let Ok(octet) = u8::from_str_radix(pair, 16)
    {
        octets.push(octet);
        rest = after.strip_prefix(separator).unwrap_or(after);
    }
    match (octets.len(), rest) {
        (MAC_BYTES, "") => Ok(widened_mac(&octets)),
        (8, "") => Ok(Datum::packed(TypeId::MACADDR8, octets)),
        _ => Err(invalid_input(TypeId::MACADDR8, text)),
    }
}
