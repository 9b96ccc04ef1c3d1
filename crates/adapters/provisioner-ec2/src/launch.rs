//! Starting a machine.

use aws_sdk_ec2::operation::run_instances::builders::RunInstancesFluentBuilder;
use aws_sdk_ec2::types::{
    HttpTokensState, IamInstanceProfileSpecification, InstanceInterruptionBehavior,
    InstanceMarketOptionsRequest, InstanceMetadataOptionsRequest, InstanceType, MarketType,
    ResourceType, ShutdownBehavior, SpotInstanceType, SpotMarketOptions, Tag, TagSpecification,
};
use aws_smithy_types::base64;
use provisioner::{Failure, FailureKind, Instance, Launch, boot_script};
use tokio::time::Instant;

use crate::blueprint::template;
use crate::cloud::Cloud;
use crate::failures::{failure, invalid};
use crate::instances::{LAUNCH_TAG, to_instance};

/// Where EC2 tells a machine about itself.
const METADATA: &str = "http://169.254.169.254";

impl Cloud {
    /// Starts a machine, or finds the one that this client token has started.
    pub(crate) async fn launch(&self, mut launch: Launch) -> Result<Instance, Failure> {
        if !self.settings.types.contains(&launch.offer) {
            return Err(invalid(format!(
                "{} is none of the types of the settings",
                launch.offer
            )));
        }
        if launch.spot {
            let metadata = ("MUSTER_INSTANCE_METADATA".to_owned(), METADATA.to_owned());
            launch.variables.push(metadata);
        }
        let subnets = self.subnets().await?;
        let subnet = subnets.get(&launch.zone).ok_or_else(|| {
            let known: Vec<_> = subnets.keys().map(String::as_str).collect();
            invalid(format!(
                "no subnet of the settings is in the zone {:?}: there are some in {}",
                launch.zone,
                known.join(", ")
            ))
        })?;
        let request = self.request(&launch, subnet).await?;
        let started = request.send().await.map_err(|e| failure(&e))?;
        let started = started.instances().first().and_then(to_instance);
        let mut instance = started.ok_or_else(|| Failure {
            kind: FailureKind::Temporary,
            message: "EC2 started an instance and did not say which: the list will".to_owned(),
        })?;
        // What EC2 leaves out of this answer.
        instance.client_token = launch.client_token;
        let mut new = self.new_instances();
        new.retain(|(known, _)| known.id != instance.id);
        new.push((instance.clone(), Instant::now()));
        Ok(instance)
    }

    /// All of the request; the check sends it as a dry run.
    pub(crate) async fn request(
        &self,
        launch: &Launch,
        subnet: &str,
    ) -> Result<RunInstancesFluentBuilder, Failure> {
        let (settings, blueprint) = (&self.settings, self.blueprint().await?);
        let script =
            boot_script(launch, &self.binary().await?).map_err(|e| invalid(e.to_string()))?;
        let metadata = InstanceMetadataOptionsRequest::builder()
            .http_tokens(HttpTokensState::Required)
            .http_put_response_hop_limit(1);
        let request = self.client.run_instances();
        let request = request
            .client_token(&launch.client_token)
            .min_count(1)
            .max_count(1)
            .instance_type(InstanceType::from(launch.offer.as_str()))
            .user_data(base64::encode(script))
            .metadata_options(metadata.build())
            // Its own end is the end of its costs.
            .instance_initiated_shutdown_behavior(ShutdownBehavior::Terminate)
            .set_tag_specifications(Some(self.tags(launch)))
            .set_image_id(settings.image.clone())
            .set_key_name(settings.key.clone())
            .set_launch_template(settings.launch_template.as_deref().map(template))
            .set_iam_instance_profile(settings.instance_profile.as_deref().map(profile))
            .set_instance_market_options(launch.spot.then(spot))
            .set_block_device_mappings(blueprint.disks());
        Ok(match blueprint.interfaces(subnet) {
            None => request
                .subnet_id(subnet)
                .set_security_group_ids(settings.groups()),
            interfaces => request.set_network_interfaces(interfaces),
        })
    }

    fn tags(&self, launch: &Launch) -> Vec<TagSpecification> {
        let own = [(LAUNCH_TAG.to_owned(), launch.client_token.clone())];
        let given = self.settings.tags.clone().into_iter();
        let all = given.chain(launch.tags.clone()).chain(own);
        let tags: Vec<_> = all
            .map(|(key, value)| Tag::builder().key(key).value(value).build())
            .collect();
        let of = |resource| {
            let tags = Some(tags.clone());
            TagSpecification::builder()
                .resource_type(resource)
                .set_tags(tags)
                .build()
        };
        vec![of(ResourceType::Instance), of(ResourceType::Volume)]
    }
}

fn profile(named: &str) -> IamInstanceProfileSpecification {
    let profile = IamInstanceProfileSpecification::builder();
    let profile = if named.starts_with("arn:") {
        profile.arn(named)
    } else {
        profile.name(named)
    };
    profile.build()
}

/// One-time: a machine that was taken back does not come back by itself. The price is that of the market, up to on demand.
fn spot() -> InstanceMarketOptionsRequest {
    let options = SpotMarketOptions::builder()
        .spot_instance_type(SpotInstanceType::OneTime)
        .instance_interruption_behavior(InstanceInterruptionBehavior::Terminate);
    InstanceMarketOptionsRequest::builder()
        .market_type(MarketType::Spot)
        .spot_options(options.build())
        .build()
}
