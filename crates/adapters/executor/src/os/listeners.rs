//! Where the processes of an attempt listen: nobody who comes from outside reaches anything else of the machine.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::unix::fs::MetadataExt as _;

use crate::os::process_tree;

/// State `TCP_LISTEN` in `/proc/net/tcp`.
const LISTEN: &str = "0A";

/// A socket that listens.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Listener {
    pub(crate) address: SocketAddr,
    inode: u64,
    /// User id of who made it.
    owner: u32,
    /// Name of the process that has it.
    pub(crate) process: String,
}

impl Listener {
    /// Where it is reached from its own machine without leaving it; none if it only listens elsewhere.
    pub(crate) fn loopback(&self) -> Option<SocketAddr> {
        let ip = match self.address.ip() {
            IpAddr::V4(ip) if ip.is_loopback() => IpAddr::V4(ip),
            IpAddr::V6(ip) if ip.is_loopback() => IpAddr::V6(ip),
            // All addresses; of version 6 mostly those of version 4 as well, and its own always.
            IpAddr::V4(ip) if ip.is_unspecified() => Ipv4Addr::LOCALHOST.into(),
            IpAddr::V6(ip) if ip.is_unspecified() => Ipv6Addr::LOCALHOST.into(),
            IpAddr::V4(_) | IpAddr::V6(_) => return None,
        };
        Some(SocketAddr::new(ip, self.address.port()))
    }
}

/// All that the processes below `holder` listen on, by port.
pub(crate) fn below(holder: u32) -> io::Result<Vec<Listener>> {
    let tree = process_tree::descendants(holder)?;
    let Some(first) = tree.first() else {
        return Ok(Vec::new());
    };
    let mut all = Vec::new();
    for version in ["tcp", "tcp6"] {
        // Those of the network that the attempt sees; a machine without version 6 has no such file.
        let table = std::fs::read_to_string(format!("/proc/{}/net/{version}", first.pid));
        all.extend(table.unwrap_or_default().lines().filter_map(parse));
    }
    if all.is_empty() {
        return Ok(all);
    }
    let mut owned = BTreeMap::new();
    let mut strangers = BTreeMap::new();
    for process in &tree {
        match sockets_of(process.pid) {
            Ok(sockets) => owned.extend(sockets.into_iter().map(|inode| (inode, &process.name))),
            // A node in a container may not look into processes of others: then their user decides.
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
                let user =
                    std::fs::metadata(format!("/proc/{}", process.pid)).map(|found| found.uid());
                strangers.extend(user.ok().map(|user| (user, &process.name))); // it is gone
            }
            Err(_gone) => {}
        }
    }
    strangers.remove(&rustix::process::geteuid().as_raw());
    all.retain_mut(|listener| {
        let owner = owned.get(&listener.inode);
        let owner = owner.or_else(|| strangers.get(&listener.owner));
        owner.is_some_and(|name| {
            listener.process.clone_from(name);
            true
        })
    });
    all.sort_by_key(|listener| (listener.address.port(), listener.address.is_ipv6()));
    Ok(all)
}

fn sockets_of(pid: u32) -> io::Result<Vec<u64>> {
    let mut sockets = Vec::new();
    for entry in std::fs::read_dir(format!("/proc/{pid}/fd"))? {
        // Closed meanwhile, or no socket.
        let Ok(target) = entry.and_then(|entry| std::fs::read_link(entry.path())) else {
            continue;
        };
        let inode: Option<u64> = target
            .to_str()
            .and_then(|name| name.strip_prefix("socket:["))
            .and_then(|name| name.strip_suffix(']')?.parse().ok());
        sockets.extend(inode);
    }
    Ok(sockets)
}

/// A line of `/proc/net/tcp` or `tcp6`; none if it does not listen.
fn parse(line: &str) -> Option<Listener> {
    let mut fields = line.split_ascii_whitespace().skip(1);
    let (ip, port) = fields.next()?.split_once(':')?;
    if fields.nth(1)? != LISTEN {
        return None;
    }
    let owner = fields.nth(3)?.parse().ok()?;
    let inode = fields.nth(1)?.parse().ok()?;
    // Words of four bytes, each as a number of this machine.
    let words: Option<Vec<[u8; 4]>> = (0..ip.len() / 8)
        .map(|at| u32::from_str_radix(ip.get(at * 8..at * 8 + 8)?, 16).ok())
        .map(|word| word.map(u32::to_ne_bytes))
        .collect();
    let ip = match words?[..] {
        [word] => IpAddr::from(word),
        [a, b, c, d] => {
            let bytes: [u8; 16] = [a, b, c, d].concat().try_into().ok()?;
            IpAddr::from(bytes)
        }
        _ => return None,
    };
    let port = u16::from_str_radix(port, 16).ok()?;
    Some(Listener {
        address: SocketAddr::new(ip, port),
        inode,
        owner,
        process: String::new(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn listeners_are_read_as_the_kernel_writes_them() {
        let line = "   0: 0100007F:1F90 00000000:0000 0A 00000000:00000000 00:00000000 00000000  1000        0 4711 1 0 100";
        let listener = parse(line).unwrap();
        assert_eq!(listener.address, "127.0.0.1:8080".parse().unwrap());
        assert_eq!((listener.inode, listener.owner), (4_711, 1_000));
        assert_eq!(listener.loopback(), Some(listener.address));
        assert_eq!(parse(&line.replace(" 0A ", " 01 ")), None);
        let line = "   0: 00000000000000000000000000000000:0050 00000000000000000000000000000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 5 1 0 100";
        let everywhere = parse(line).unwrap();
        assert_eq!(everywhere.loopback(), Some("[::1]:80".parse().unwrap()));
        let elsewhere = Listener {
            address: "192.0.2.1:80".parse().unwrap(),
            ..everywhere
        };
        assert_eq!(elsewhere.loopback(), None);
    }

    #[test]
    fn only_what_processes_below_have_open_is_found() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        // This process is no descendant of itself.
        let found = below(std::process::id()).unwrap();
        assert!(found.iter().all(|one| one.address.port() != port));
        let parent = rustix::process::getppid().unwrap().as_raw_pid();
        let found = below(parent.cast_unsigned()).unwrap();
        assert!(found.iter().any(|one| one.address.port() == port));
    }
}
