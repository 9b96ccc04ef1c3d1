//! Where a node listens, and the certificate of its HTTP interface.

use std::net::SocketAddr;
use std::path::Path;

use anyhow::{Context as _, bail};

use super::RawConfig;

/// Given files, or own ones where other machines reach the API.
pub(super) fn tls_files(
    raw: &RawConfig,
    http: SocketAddr,
    data_directory: &Path,
    name: &str,
) -> anyhow::Result<Option<rest::TlsFiles>> {
    match (&raw.tls_certificate, &raw.tls_key) {
        (Some(certificate), Some(key)) => Ok(Some(rest::TlsFiles {
            certificate: certificate.clone(),
            key: key.clone(),
            make_for: None,
        })),
        (None, None) if http.ip().is_loopback() => Ok(None),
        (None, None) => {
            let mut names = vec![
                name.to_owned(),
                "localhost".to_owned(),
                "127.0.0.1".to_owned(),
                http.ip().to_string(),
            ];
            names.extend(raw.allowed_hosts.iter().cloned());
            Ok(Some(rest::TlsFiles {
                certificate: data_directory.join("api.crt"),
                key: data_directory.join("api.key"),
                make_for: Some(names),
            }))
        }
        (Some(_), None) | (None, Some(_)) => {
            bail!("tls_certificate and tls_key belong together: set both or none")
        }
    }
}

/// `IP` or `IP:PORT` as multiaddresses: TCP and QUIC, control on the port, bulk on the next one.
pub(super) fn listen_addresses(listen: &str) -> anyhow::Result<(Vec<String>, Vec<String>)> {
    let address: SocketAddr = match listen.parse() {
        Ok(address) => address,
        Err(_no_port) => SocketAddr::new(
            listen
                .parse()
                .with_context(|| format!("{listen:?} is not an IP address or IP:PORT"))?,
            7718,
        ),
    };
    let kind = if address.is_ipv4() { "ip4" } else { "ip6" };
    let (ip, port) = (address.ip(), address.port());
    let bulk_port = if port == 0 {
        0
    } else {
        port.checked_add(1)
            .context("the port after it must exist")?
    };
    let both = |port: u16| {
        vec![
            format!("/{kind}/{ip}/tcp/{port}"),
            format!("/{kind}/{ip}/udp/{port}/quic-v1"),
        ]
    };
    Ok((both(port), both(bulk_port)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_becomes_both_planes_and_transports() {
        let (control, bulk) = listen_addresses("127.0.0.1:5000").unwrap();
        assert_eq!(
            control,
            ["/ip4/127.0.0.1/tcp/5000", "/ip4/127.0.0.1/udp/5000/quic-v1"]
        );
        assert_eq!(
            bulk,
            ["/ip4/127.0.0.1/tcp/5001", "/ip4/127.0.0.1/udp/5001/quic-v1"]
        );
        assert!(listen_addresses("localhost:x").is_err());
    }
}
