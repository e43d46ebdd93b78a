//! `phantom.login_from`: the networks from which a role may begin sessions.

use std::net::IpAddr;

/// The setting's name. It belongs to roles, and no session can set it.
pub const LOGIN_FROM: &str = "phantom.login_from";

/// A network: an address and a prefix length.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Network {
    address: IpAddr,
    bits: u32,
}

/// A list of networks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Networks(Vec<Network>);

/// An address as a left-aligned 128-bit number, and its width in bits.
fn bits_of(address: IpAddr) -> (u128, u32) {
    match address {
        IpAddr::V4(address) => (u128::from(address.to_bits()) << 96, 32),
        IpAddr::V6(address) => (address.to_bits(), 128),
    }
}

impl Networks {
    /// Parses a list such as `10.0.0.0/8, 2001:db8::/32, 192.168.1.7`; `None` if it is malformed or
    /// has host bits set.
    pub fn read(list: &str) -> Option<Self> {
        let network = |text: &str| {
            let (address, bits) = text.split_once('/').map_or((text, None), |(a, b)| (a, Some(b)));
            let address: IpAddr = address.trim().parse().ok()?;
            let (number, width) = bits_of(address);
            let bits = bits.map_or(Some(width), |bits| bits.trim().parse().ok())?;
            let rest = number.checked_shl(bits).unwrap_or_default();
            (bits <= width && rest == 0).then_some(Network { address, bits })
        };
        list.split(',').map(|text| network(text.trim())).collect::<Option<_>>().map(Self)
    }

    /// Whether any of the networks contains `address`.
    pub fn contain(&self, address: IpAddr) -> bool {
        let (number, address_width) = bits_of(address.to_canonical());
        self.0.iter().any(|network| {
            let (start, network_width) = bits_of(network.address);
            let differs = (number ^ start).checked_shr(128 - network.bits).unwrap_or_default();
            address_width == network_width && differs == 0
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_in_the_networks_whose_first_bits_it_has() {
        let networks = Networks::read("10.0.0.0/8,192.168.1.7, 2001:db8::/33, ::1").unwrap();
        let contain = |text: &str| networks.contain(text.parse().unwrap());
        for inside in ["10.255.0.1", "192.168.1.7", "::ffff:10.1.2.3", "2001:db8:7fff::1", "::1"] {
            assert!(contain(inside), "{inside}");
        }
        for outside in ["11.0.0.0", "192.168.1.6", "2001:db8:8000::1", "::2", "a00::"] {
            assert!(!contain(outside), "{outside}");
        }
        let all = Networks::read("0.0.0.0/0").unwrap();
        assert!(all.contain("9.9.9.9".parse().unwrap()) && !all.contain("::9".parse().unwrap()));
    }

    #[test]
    fn an_invalid_network_is_refused() {
        for wrong in ["", "10", "10.0.0.0/33", "10.0.0.1/8", "::/129", "here", "10.0.0.0/8,", "/8"]
        {
            assert_eq!(Networks::read(wrong), None, "{wrong}");
        }
    }
}
