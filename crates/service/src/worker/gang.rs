//! What the ranks of a gang are told of each other: the variables that torchrun sets for its workers, and those that it
//! reads itself.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, TcpListener, UdpSocket};

use types::{AttemptToken, NodeId, WantedAttempt};

use crate::cluster::hosts::{choose_host, host_of};
use crate::error::{ErrorKind, ServiceError};
use crate::handle::Handle;

impl Handle {
    /// An attempt of this node is known to be the only rank: its few records may travel in the report. Blobs are good for all.
    #[must_use]
    pub fn is_alone(&self, token: &AttemptToken) -> bool {
        let wanted = self.wanted();
        let wanted = wanted.borrow();
        let mut attempts = wanted.iter().flat_map(|(set, _)| &set.attempts);
        attempts.any(|attempt| attempt.token == *token && attempt.gang.is_empty())
    }

    /// The variables by which the ranks of an attempt find each other, without those that its submitter set; none for an
    /// only rank.
    ///
    /// # Errors
    /// This is the node of the first rank, and the port where it is to listen is taken: another attempt gets another.
    pub fn gang_variables(
        &self,
        wanted: &WantedAttempt,
    ) -> Result<Vec<(String, String)>, ServiceError> {
        let Some(first) = wanted.gang.first() else {
            return Ok(Vec::new());
        };
        let port = wanted.master_port();
        let mut variables = variables(wanted, &self.meeting_host(first), port);
        let other = wanted.gang.iter().find(|node| *node != self.node_id());
        variables.extend(other.map_or_else(Vec::new, |other| {
            interface_variables(&self.meeting_host(other))
        }));
        let own = &wanted.spec.variables;
        variables.retain(|(name, _)| own.iter().all(|(set, _)| set != name));
        if wanted.rank == 0 && variables.iter().any(|(name, _)| name == "MASTER_PORT") {
            check_free(port)?;
        }
        Ok(variables)
    }

    /// Where this node reaches another one, or itself.
    fn meeting_host(&self, node: &NodeId) -> String {
        let facts = self.member_facts();
        let addresses = |node: &NodeId| {
            let facts = facts.get(node);
            let texts = facts.map_or(&[][..], |facts| &facts.control_addresses);
            texts.iter().filter_map(|text| host_of(text)).collect()
        };
        let theirs: Vec<_> = addresses(node);
        let is_here = node == self.node_id();
        let mine = if is_here {
            Vec::new()
        } else {
            addresses(self.node_id())
        };
        choose_host(&theirs, &mine).unwrap_or_else(|| Ipv4Addr::LOCALHOST.to_string())
    }
}

/// Names the interface that leads to another rank. Left alone, Gloo takes the address of the host name, often 127.0.1.1, and NCCL
/// takes the first interface. The machine's own choice wins: the node's variables are passed on to its jobs.
fn interface_variables(other_rank: &str) -> Vec<(String, String)> {
    let Some(interface) = source_address(other_rank).and_then(telemetry::interface_with) else {
        return Vec::new();
    };
    let in_file = |name: &str| {
        let settings = std::fs::read_to_string("/etc/nccl.conf").unwrap_or_default();
        settings.lines().any(|line| line.starts_with(name))
    };
    // Without `=`, NCCL takes the name as a prefix.
    [
        ("NCCL_SOCKET_IFNAME", format!("={interface}")),
        ("GLOO_SOCKET_IFNAME", interface),
    ]
    .into_iter()
    .filter(|(name, _)| std::env::var_os(name).is_none() && !in_file(name))
    .map(|(name, value)| (name.to_owned(), value))
    .collect()
}

/// The local address of the kernel's route to a host. Connecting a UDP socket sends nothing.
fn source_address(host: &str) -> Option<IpAddr> {
    let host: IpAddr = host.parse().ok()?; // A name would need a blocking lookup.
    let any: IpAddr = if host.is_ipv4() {
        Ipv4Addr::UNSPECIFIED.into()
    } else {
        Ipv6Addr::UNSPECIFIED.into()
    };
    let route = || {
        let socket = UdpSocket::bind((any, 0))?;
        socket.connect((host, 1))?;
        socket.local_addr()
    };
    route().ok().map(|address| address.ip()) // Without a route the libraries report the failure.
}

/// Nobody listens there now. Somebody may a moment later: then the first rank fails with that message.
fn check_free(port: u16) -> Result<(), ServiceError> {
    match TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)) {
        Ok(_closed_at_once) => Ok(()),
        Err(error) => {
            let message = format!(
                "port {port}, the rendezvous port of its ranks, is unavailable on this node: {error}"
            );
            let error = ServiceError::new(ErrorKind::Unavailable, "port-taken", message);
            Err(error.hint(
                "the next attempt takes another port; --env MASTER_PORT=NUMBER sets one for all",
            ))
        }
    }
}

fn variables(wanted: &WantedAttempt, host: &str, port: u16) -> Vec<(String, String)> {
    let (rank, nodes) = (wanted.rank.to_string(), wanted.gang.len().to_string());
    // One worker for each GPU is what torchrun needs to be told; without GPUs it starts one.
    let workers = wanted.resources.gpus.len().max(1).to_string();
    let (host, port) = (host.to_owned(), port.to_string());
    let named = [
        ("MASTER_ADDR", host.clone()),
        ("MASTER_PORT", port.clone()),
        ("WORLD_SIZE", nodes.clone()),
        ("RANK", rank.clone()),
        ("NODE_RANK", rank.clone()),
        ("LOCAL_RANK", "0".to_owned()),
        ("LOCAL_WORLD_SIZE", "1".to_owned()),
        ("PET_NNODES", nodes),
        ("PET_NODE_RANK", rank),
        ("PET_NPROC_PER_NODE", workers),
        ("PET_MASTER_ADDR", host),
        ("PET_MASTER_PORT", port),
    ];
    // With these set, Lightning assumes that a launcher has started one process for each GPU.
    let is_misleading = |name: &str| wanted.resources.gpus.len() > 1 && name.starts_with("LOCAL_");
    named
        .into_iter()
        .filter(|(name, _)| !is_misleading(name))
        .map(|(name, value)| (name.to_owned(), value))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_that_somebody_listens_on_is_refused_with_what_to_do() {
        let taken = TcpListener::bind((Ipv4Addr::UNSPECIFIED, 0)).unwrap();
        let port = taken.local_addr().unwrap().port();
        let error = check_free(port).unwrap_err();
        assert_eq!(error.kind, ErrorKind::Unavailable, "it is tried elsewhere");
        assert!(error.message.contains(&port.to_string()), "{error}");
        assert!(error.hint.contains("MASTER_PORT"), "{error:?}");
    }
}
