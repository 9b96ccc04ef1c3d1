//! The provider: who answers which question, and what is remembered between them.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use aws_sdk_ec2::Client;
use provisioner::{BinarySource, BootBinary, Call, Failure, Instance, Reply};
use tokio::sync::OnceCell;
use tokio::time::Instant;

use crate::bucket::Bucket;
use crate::client::{client, sdk_config};
use crate::error::Error;
use crate::failures::failure;
use crate::offers::Kind;
use crate::prices::Prices;
use crate::settings::Settings;

/// An account in a region.
#[derive(Debug)]
pub(crate) struct Cloud {
    pub(crate) settings: Settings,
    pub(crate) prices: Prices,
    pub(crate) client: Client,
    pub(crate) quotas: aws_sdk_servicequotas::Client,
    pub(crate) bucket: Option<Bucket>,
    /// Subnet of each zone: the first that the settings name there.
    subnets: OnceCell<BTreeMap<String, String>>,
    /// What EC2 says of the types; it does not change while this runs.
    pub(crate) kinds: OnceCell<Vec<Kind>>,
    /// Launched here and perhaps not listed yet: EC2 lists a new instance after some seconds.
    new: Mutex<Vec<(Instance, Instant)>>,
}

impl Cloud {
    pub(crate) async fn new(settings: Settings) -> Result<Self, Error> {
        let config = sdk_config(Some(&settings.region), settings.endpoint.as_deref()).await;
        let bucket = match settings.upload() {
            Some((name, program)) => Some(Bucket::open(&config, name, program).await?),
            None => None,
        };
        Ok(Self {
            prices: Prices::read(&settings)?,
            client: client(&config),
            quotas: aws_sdk_servicequotas::Client::new(&config),
            bucket,
            settings,
            subnets: OnceCell::new(),
            kinds: OnceCell::new(),
            new: Mutex::default(),
        })
    }

    /// Answers a question of the protocol.
    pub(crate) async fn answer(&self, call: Call) -> Result<Reply, Failure> {
        match call {
            Call::Offers => self.offers().await.map(Reply::Offers),
            Call::Launch(launch) => Box::pin(self.launch(launch)).await.map(Reply::Launched),
            Call::Terminate { instance } => {
                self.terminate(&instance).await.map(|()| Reply::Terminated)
            }
            Call::List => self.list().await.map(Reply::Instances),
            Call::Console { instance } => self.console(&instance).await.map(Reply::Console),
            Call::Check => Ok(Reply::Checks(Box::pin(self.check()).await)),
        }
    }

    /// The program that instances run, and where they get it.
    pub(crate) async fn binary(&self) -> Result<BootBinary, Failure> {
        let mut binary = self.settings.binary();
        if let Some(bucket) = &self.bucket {
            binary.sha256.clone_from(&bucket.sha256);
            binary
                .sources
                .push(BinarySource::Url(Box::pin(bucket.url()).await?));
        }
        Ok(binary)
    }

    /// Zone → subnet.
    pub(crate) async fn subnets(&self) -> Result<&BTreeMap<String, String>, Failure> {
        let ask = async || {
            let wanted = &self.settings.subnets;
            let described = self.client.describe_subnets();
            let described = described.set_subnet_ids(Some(wanted.clone())).send().await;
            let described = described.map_err(|e| failure(&e))?;
            let mut zones = BTreeMap::new();
            for subnet in described.subnets() {
                let (Some(id), Some(zone)) = (subnet.subnet_id(), subnet.availability_zone())
                else {
                    continue;
                };
                let place = |id: &str| wanted.iter().position(|wanted| wanted == id);
                let known = zones
                    .entry(zone.to_owned())
                    .or_insert_with(|| id.to_owned());
                if place(id) < place(known) {
                    *known = id.to_owned();
                }
            }
            Ok(zones)
        };
        self.subnets.get_or_try_init(ask).await
    }

    pub(crate) fn new_instances(&self) -> MutexGuard<'_, Vec<(Instance, Instant)>> {
        // A list of values: whole at every moment.
        self.new.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
