//! Whether everything is there that a launch needs, asked without starting anything.

mod program;
mod quotas;

use aws_sdk_ec2::error::ProvideErrorMetadata;
use aws_sdk_ec2::types::{Image, SecurityGroup};
use provisioner::{Check, Failure, Launch};
use types::DurationMs;

use crate::blueprint::Blueprint;
use crate::cloud::Cloud;
use crate::failures::failure;
use crate::prices::Prices;

/// What EC2 answers to a dry run that would have worked.
const WOULD_WORK: &str = "DryRunOperation";
/// Least disk for a system with drivers, muster and an environment with torch.
const USUAL_ROOT_GIB: i32 = 50;

impl Cloud {
    pub(crate) async fn check(&self) -> Vec<Check> {
        let instances = match self.list().await {
            Ok(instances) => instances,
            // Everything else would say the same again.
            Err(failed) => return vec![Check::new("credentials", Err(failed.message))],
        };
        let region = &self.settings.region;
        let count = instances.len();
        let text = format!("valid; muster has {count} instances in {region}");
        let mut checks = vec![Check::new("credentials", Ok(text))];
        checks.push(Check::new("machines", self.check_machines().await));
        if Prices::is_estimated(&self.settings) {
            let text = "estimated as those of us-east-1 plus 70%; set `prices` for exact ones";
            checks.push(Check::new("prices", Ok(text.to_owned())));
        }
        checks.push(Check::new("subnets", self.check_subnets().await));
        checks.push(Check::new("security groups", self.check_groups().await));
        checks.extend(self.check_image().await);
        checks.extend(match self.binary().await {
            Ok(binary) => binary.check().await,
            Err(failed) => vec![Check::new(
                "program",
                Err(format!("cannot be uploaded: {}", failed.message)),
            )],
        });
        checks.extend(self.check_quotas().await);
        if self.settings.on_demand {
            checks.push(Check::new("may launch", self.check_launch(false).await));
        }
        if self.settings.spot {
            checks.push(Check::new(
                "may launch spot machines",
                self.check_launch(true).await,
            ));
        }
        // The permission is for what muster has launched, and can be tried on that alone.
        if let Some(one) = instances.first() {
            checks.push(Check::new(
                "may terminate",
                self.check_terminate(&one.id).await,
            ));
            checks.push(Check::new(
                "may read the console",
                self.check_console(&one.id).await,
            ));
        } else {
            let text = "not tried: it needs a running instance";
            checks.push(Check::new("may terminate", Ok(text.to_owned())));
        }
        checks
    }

    async fn check_machines(&self) -> Result<String, String> {
        let offers = self.offers().await.map_err(|failed| failed.message)?;
        let is_offered = |name: &&String| offers.iter().any(|offer| offer.name == **name);
        let types = self.settings.types.iter();
        let missing: Vec<_> = types.filter(|name| !is_offered(name)).cloned().collect();
        if missing.is_empty() {
            return Ok(format!("{} offers by type, zone and spot", offers.len()));
        }
        let unpriced = missing.iter().filter(|name| self.prices.of(name).is_none());
        let unpriced: Vec<_> = unpriced.cloned().collect();
        Err(format!(
            "unavailable: {}: no zone of the subnets offers them, or they have no price (without a price: {})",
            missing.join(", "),
            if unpriced.is_empty() {
                "none".to_owned()
            } else {
                unpriced.join(", ")
            },
        ))
    }

    async fn check_subnets(&self) -> Result<String, String> {
        let wanted = self.settings.subnets.clone();
        let subnets = self.client.describe_subnets().set_subnet_ids(Some(wanted));
        let subnets = subnets.send().await.map_err(|e| failure(&e).message)?;
        let mut found = Vec::new();
        for subnet in subnets.subnets() {
            let id = subnet.subnet_id().unwrap_or_default();
            let free = subnet.available_ip_address_count().unwrap_or_default();
            if free < 1 {
                return Err(format!("{id} has no free address: name another one"));
            }
            let zone = subnet.availability_zone().unwrap_or_default();
            let public = if self
                .settings
                .public_address
                .or(subnet.map_public_ip_on_launch())
                == Some(true)
            {
                "public addresses"
            } else {
                "private addresses: it needs a way to the cluster"
            };
            found.push(format!("{id} in {zone}, {free} free, {public}"));
        }
        Ok(found.join("; "))
    }

    async fn check_groups(&self) -> Result<String, String> {
        let wanted = self.settings.security_groups.clone();
        if wanted.is_empty() {
            return Ok("none named: those of the launch template, or the default one".to_owned());
        }
        let groups = self
            .client
            .describe_security_groups()
            .set_group_ids(Some(wanted));
        let groups = groups.send().await.map_err(|e| failure(&e).message)?;
        let names = groups.security_groups().iter();
        let names = names.map(|group| group.group_name().unwrap_or_default());
        let names = names.collect::<Vec<_>>().join(", ");
        Ok(match groups.security_groups().iter().any(admits_itself) {
            true => names,
            false => format!(
                "{names}; multi-node jobs will hang until a group admits all TCP ports from itself"
            ),
        })
    }

    async fn check_image(&self) -> Vec<Check> {
        match self.blueprint().await {
            Ok(blueprint) => vec![
                Check::new("image", self.usable(&blueprint.image).await),
                Check::new(
                    "program runs on image",
                    self.check_program(&blueprint.image).await,
                ),
                Check::new("GPU driver", self.driver(&blueprint.image).await),
                Check::new("root volume", root(&blueprint)),
                Check::new("disks end with machines", disks_end(&blueprint)),
            ],
            Err(failed) => vec![Check::new("image", Err(failed.message))],
        }
    }

    async fn usable(&self, image: &Image) -> Result<String, String> {
        let id = image.image_id().unwrap_or_default();
        let state = image.state().map(|state| state.as_str());
        if state.is_some_and(|state| state != "available") {
            return Err(format!("{id} is {}", state.unwrap_or_default()));
        }
        let architecture = image.architecture().map(|one| one.as_str());
        let architecture = architecture.unwrap_or("x86_64");
        let kinds = self.kinds().await.map_err(|failed| failed.message)?;
        let others = kinds.iter().filter(|kind| {
            let can = &kind.architectures;
            !can.is_empty() && !can.iter().any(|one| one == architecture)
        });
        let others: Vec<_> = others.map(|kind| kind.name.as_str()).collect();
        if others.is_empty() {
            let name = image.name().unwrap_or(id);
            Ok(format!("{name}, {architecture}"))
        } else {
            let others = others.join(", ");
            Err(format!(
                "{id} is for {architecture}, which {others} cannot run"
            ))
        }
    }

    /// Images say what is in them in their names alone.
    async fn driver(&self, image: &Image) -> Result<String, String> {
        let kinds = self.kinds().await.map_err(|failed| failed.message)?;
        if kinds.iter().all(|kind| kind.gpus.is_empty()) {
            return Ok("no type of the settings has a GPU".to_owned());
        }
        let text = [image.name(), image.description()].map(Option::unwrap_or_default);
        let text = text.join(" ").to_lowercase();
        let words = ["nvidia", "cuda", "deep learning", "gpu"];
        let word = words.into_iter().find(|word| text.contains(word));
        word.map(|word| format!("its description says {word:?}")).ok_or_else(|| {
            "neither name nor description of the image speak of an NVIDIA driver: take a Deep Learning Base image, or see that yours has one".to_owned()
        })
    }

    async fn check_launch(&self, spot: bool) -> Result<String, String> {
        let subnets = self.subnets().await.map_err(|failed| failed.message)?;
        let offers = self.offers().await.map_err(|failed| failed.message)?;
        let offer = offers.into_iter().find(|offer| offer.spot == spot);
        let offer = offer.ok_or("none is offered in the zones of the subnets")?;
        let subnet = subnets.get(&offer.zone).ok_or("no subnet was found")?;
        let launch = Launch {
            client_token: "dry-run".to_owned(),
            offer: offer.name,
            zone: offer.zone,
            spot,
            arguments: vec!["up".to_owned()],
            variables: Vec::new(),
            tags: Vec::new(),
            end_after_ms: DurationMs(0),
        };
        let request = self.request(&launch, subnet).await;
        let request = request.map_err(|failed| failed.message)?;
        would(
            request
                .dry_run(true)
                .send()
                .await
                .map_err(|e| (code(&e), failure(&e))),
        )
    }

    async fn check_terminate(&self, id: &str) -> Result<String, String> {
        let request = self.client.terminate_instances().instance_ids(id);
        would(
            request
                .dry_run(true)
                .send()
                .await
                .map_err(|e| (code(&e), failure(&e))),
        )
    }

    async fn check_console(&self, id: &str) -> Result<String, String> {
        let request = self.client.get_console_output().instance_id(id);
        would(
            request
                .dry_run(true)
                .send()
                .await
                .map_err(|e| (code(&e), failure(&e))),
        )
    }
}

/// NCCL and Gloo connect ranks at ephemeral ports.
fn admits_itself(group: &SecurityGroup) -> bool {
    group.ip_permissions().iter().any(|rule| {
        let all_tcp = rule.ip_protocol() == Some("tcp")
            && rule.from_port() <= Some(1_024)
            && rule.to_port() == Some(65_535);
        let from_itself = rule
            .user_id_group_pairs()
            .iter()
            .any(|pair| pair.group_id() == group.group_id());
        from_itself && (all_tcp || rule.ip_protocol() == Some("-1"))
    })
}

fn root(blueprint: &Blueprint<'_>) -> Result<String, String> {
    let (least, gib) = blueprint.root_gib();
    let needed = least.max(USUAL_ROOT_GIB);
    if gib < needed {
        return Err(format!(
            "{gib} GiB do not hold the image and an environment with torch: set root_gib, or the size in the launch template if that has this disk, to {needed} or more"
        ));
    }
    Ok(format!("{gib} GiB"))
}

fn disks_end(blueprint: &Blueprint<'_>) -> Result<String, String> {
    match blueprint.kept_disks().join(", ").as_str() {
        "" => Ok("all of them".to_owned()),
        kept => Err(format!(
            "each machine would leave {kept} behind, outside every budget: set DeleteOnTermination in the launch template"
        )),
    }
}

fn code(error: &impl ProvideErrorMetadata) -> String {
    error.code().unwrap_or_default().to_owned()
}

/// What a dry run says.
fn would<T>(answer: Result<T, (String, Failure)>) -> Result<String, String> {
    match answer {
        Err((code, _)) if code == WOULD_WORK => Ok("allowed".to_owned()),
        Ok(_) => Ok("allowed".to_owned()),
        Err((_, refused)) => Err(format!(
            "{}: deploy/ec2-policy.json lists all that is needed",
            refused.message
        )),
    }
}
