//! Chooses the address at which one machine reaches another.

use std::net::IpAddr;

/// The host of an address such as `/ip4/10.0.0.5/tcp/7001`.
pub(crate) fn host_of(address: &str) -> Option<String> {
    let mut parts = address.split('/').skip(1);
    match (parts.next()?, parts.next()?) {
        ("ip4" | "ip6" | "dns" | "dns4" | "dns6", host) => Some(host.to_owned()),
        _ => None,
    }
}

/// The address of another machine that is most surely reached from one with these addresses: not one that both have, such
/// as that of a bridge for containers, IPv4 before IPv6, and of several the one in the network that both are in. Without
/// others the machines are one, and meet at what both have.
pub(crate) fn choose_host(theirs: &[String], mine: &[String]) -> Option<String> {
    let usable = theirs.iter().filter(|host| match host.parse::<IpAddr>() {
        Ok(IpAddr::V4(address)) => !address.is_loopback() && !address.is_link_local(),
        Ok(IpAddr::V6(address)) => !address.is_loopback() && !address.is_unicast_link_local(),
        Err(_a_name) => true,
    });
    let far = usable.filter(|host| !mine.contains(host));
    let best = far.max_by_key(|host| {
        let alike = mine.iter().map(|own| alike_bits(own, host)).max();
        // The first among equals: nodes list the address of their configuration first.
        let place = theirs.iter().position(|one| one == *host);
        (!host.contains(':'), alike, std::cmp::Reverse(place))
    });
    best.or(theirs.first()).cloned()
}

/// How many bits two addresses begin with in common; none for names and for those of differing kinds.
fn alike_bits(one: &str, other: &str) -> u32 {
    match (one.parse(), other.parse()) {
        (Ok(IpAddr::V4(one)), Ok(IpAddr::V4(other))) => {
            (one.to_bits() ^ other.to_bits()).leading_zeros()
        }
        (Ok(IpAddr::V6(one)), Ok(IpAddr::V6(other))) => {
            (one.to_bits() ^ other.to_bits()).leading_zeros()
        }
        _ => 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hosts(texts: &[&str]) -> Vec<String> {
        texts.iter().map(|text| (*text).to_owned()).collect()
    }

    fn chosen(theirs: &[&str], mine: &[&str]) -> String {
        choose_host(&hosts(theirs), &hosts(mine)).unwrap()
    }

    #[test]
    fn machines_meet_in_the_network_that_both_are_in() {
        let theirs = ["127.0.0.1", "172.17.0.1", "192.168.7.4", "10.0.0.5"];
        let mine = ["127.0.0.1", "172.17.0.1", "10.0.0.9"];
        assert_eq!(chosen(&theirs, &mine), "10.0.0.5");
        assert_eq!(chosen(&theirs, &["192.168.7.9"]), "192.168.7.4");
        assert_eq!(
            chosen(&["fe80::1", "2001:db8::5"], &["2001:db8::9"]),
            "2001:db8::5"
        );
        assert_eq!(
            chosen(&["2001:db8::5", "10.0.0.5"], &["2001:db8::9"]),
            "10.0.0.5"
        );
        assert_eq!(chosen(&["10.0.0.5", "192.168.7.4"], &[]), "10.0.0.5");
    }

    #[test]
    fn nodes_on_one_machine_meet_at_what_both_have() {
        assert_eq!(chosen(&["127.0.0.1"], &["127.0.0.1"]), "127.0.0.1");
        assert_eq!(chosen(&["10.0.0.5"], &["10.0.0.5"]), "10.0.0.5");
        assert_eq!(choose_host(&[], &hosts(&["10.0.0.5"])), None);
    }

    #[test]
    fn hosts_are_read_out_of_addresses() {
        assert_eq!(host_of("/ip4/10.0.0.5/tcp/7001/p2p/x").unwrap(), "10.0.0.5");
        assert_eq!(host_of("/ip6/::1/udp/7001/quic-v1").unwrap(), "::1");
        assert_eq!(host_of("/dns4/anna.lab/tcp/7001").unwrap(), "anna.lab");
        assert_eq!(host_of("/memory/7"), None);
        assert_eq!(host_of(""), None);
    }
}
