//! What the owner of the account says: which machines, where, and with what on them.

use std::fs;
use std::path::{Path, PathBuf};

use provisioner::{BinarySource, BootBinary};
use serde::Deserialize;

use crate::error::Error;

/// The settings file, in TOML. `deploy/ec2.toml` explains each key.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Settings {
    pub(crate) region: String,
    /// Another server of the same API.
    pub(crate) endpoint: Option<String>,
    pub(crate) types: Vec<String>,
    pub(crate) subnets: Vec<String>,
    #[serde(default)]
    pub(crate) security_groups: Vec<String>,
    /// None: as the launch template says, or the subnet.
    pub(crate) public_address: Option<bool>,
    pub(crate) image: Option<String>,
    pub(crate) launch_template: Option<String>,
    pub(crate) instance_profile: Option<String>,
    pub(crate) key: Option<String>,
    /// 0: as large as the image says.
    #[serde(default)]
    pub(crate) root_gib: i32,
    /// Throughput of the system disk. None: the 125 that gp3 includes.
    pub(crate) root_mib_per_second: Option<i32>,
    #[serde(default = "yes")]
    pub(crate) spot: bool,
    #[serde(default = "yes")]
    pub(crate) on_demand: bool,
    /// Seconds from the launch until a node runs.
    #[serde(default = "usual_boot")]
    pub(crate) boot_seconds: u64,
    /// A table of prices instead of the one that is built in.
    pub(crate) prices: Option<PathBuf>,
    #[serde(default)]
    pub(crate) tags: std::collections::BTreeMap<String, String>,
    binary: Binary,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Binary {
    #[serde(default)]
    sha256: String,
    /// A local file, which is uploaded to the bucket.
    program: Option<PathBuf>,
    bucket: Option<String>,
    baked: Option<PathBuf>,
    #[serde(default)]
    urls: Vec<String>,
    #[serde(default)]
    pinned: Vec<Pinned>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Pinned {
    url: String,
    public_key: String,
}

fn yes() -> bool {
    true
}

fn usual_boot() -> u64 {
    120
}

impl Settings {
    pub(crate) fn read(path: &Path) -> Result<Self, Error> {
        let text = fs::read_to_string(path).map_err(|source| Error::Read {
            path: path.to_owned(),
            source,
        })?;
        let settings: Self = toml::from_str(&text).map_err(|source| Error::Settings {
            path: path.to_owned(),
            source: Box::new(source),
        })?;
        match settings.wrong() {
            None => Ok(settings),
            Some(what) => Err(Error::Wrong {
                path: path.to_owned(),
                what: what.to_owned(),
            }),
        }
    }

    fn wrong(&self) -> Option<&'static str> {
        if self.types.is_empty() || self.subnets.is_empty() {
            Some("types and subnets name at least one each")
        } else if self.image.is_none() && self.launch_template.is_none() {
            Some("image or launch_template says what machines boot from")
        } else if !self.spot && !self.on_demand {
            Some("spot and on_demand are both off: nothing is left to offer")
        } else if self.root_mib_per_second.is_some() && self.root_gib <= 0 {
            Some("root_mib_per_second needs root_gib")
        } else if self
            .root_mib_per_second
            .is_some_and(|rate| !(125..=2_000).contains(&rate))
        {
            Some("root_mib_per_second must be between 125 and 2000, the limits of gp3")
        } else if self.binary.program.is_some() != self.binary.bucket.is_some() {
            Some("[binary] needs both program and bucket, or neither")
        } else if self.upload().is_none()
            && (self.binary().sources.is_empty() || self.binary.sha256.is_empty())
        {
            Some("[binary] needs program and bucket, or sha256 with baked, urls or pinned")
        } else {
            None
        }
    }

    /// The security groups, if some are named.
    pub(crate) fn groups(&self) -> Option<Vec<String>> {
        Some(self.security_groups.clone()).filter(|groups| !groups.is_empty())
    }

    /// The bucket, and the program to upload to it.
    pub(crate) fn upload(&self) -> Option<(&str, &Path)> {
        self.binary
            .bucket
            .as_deref()
            .zip(self.binary.program.as_deref())
    }

    /// The program that machines run.
    pub(crate) fn binary(&self) -> BootBinary {
        let binary = self.binary.clone();
        let pinned = binary
            .pinned
            .into_iter()
            .map(|pinned| BinarySource::Pinned {
                url: pinned.url,
                public_key: pinned.public_key,
            });
        let mut sources: Vec<_> = binary.baked.into_iter().map(BinarySource::Baked).collect();
        sources.extend(binary.urls.into_iter().map(BinarySource::Url));
        sources.extend(pinned);
        BootBinary {
            sha256: binary.sha256,
            sources,
        }
    }
}
