//! The settings of a node, as its adapters take them.

use std::time::Duration;

use crate::config::Config;
use crate::data_directory::DataDirectory;

/// How long a person's write waits for a leader.
const WRITE_PATIENCE: Duration = Duration::from_secs(5);

pub(crate) fn rest_config(config: &Config) -> rest::Config {
    rest::Config {
        tcp: Some(config.http),
        unix_socket: config.socket.clone(),
        allowed_hosts: config.allowed_hosts.clone(),
        tls: config.tls.clone(),
    }
}

pub(crate) fn service_config(config: &Config, directory: &DataDirectory) -> service::Config {
    service::Config {
        node_name: config.name.clone(),
        write_patience: WRITE_PATIENCE,
        copies: config.copies,
        vram_overuse: config.vram_overuse,
        packages_directory: directory.path("packages"),
        far_store: config.far_store.clone(),
        rent: config.renting,
        tracking: service::TrackingConfig {
            index_directory: directory.path("index"),
            journal_directory: directory.path("journals"),
            heartbeat_timeout: config.tracking.heartbeat,
            idle_timeout: config.tracking.idle,
        },
    }
}

pub(crate) fn network_config(config: &Config, directory: &DataDirectory) -> network::Config {
    network::Config {
        key_file: directory.path("node.key"),
        control_listen: config.control_listen.clone(),
        bulk_listen: config.bulk_listen.clone(),
        mdns: config.mdns,
        gossip_subscribe: false,
        bulk_bytes_per_second: config.bulk_bytes_per_second,
    }
}
