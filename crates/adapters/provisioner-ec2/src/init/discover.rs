//! Finds the network, image and instance types of an account. It changes nothing.

use std::collections::{BTreeMap, BTreeSet};

use aws_sdk_ec2::Client;
use aws_sdk_ec2::types::{Filter, Image};
use provisioner::Failure;

use super::{Arguments, denied};
use crate::error::Error;
use crate::failures::failure;

pub(super) const GROUP_NAME: &str = "muster";
/// Amazon's images with the NVIDIA driver. The wildcard covers "ARM64 ".
const IMAGE_NAME: &str = "Deep Learning *Base OSS Nvidia Driver GPU AMI (Ubuntu 24.04)*";

pub(super) struct Account {
    pub(super) id: String,
    pub(super) vpc: String,
    pub(super) subnets: Vec<String>,
    pub(super) types: Vec<String>,
    pub(super) image: String,
    pub(super) image_name: String,
    /// The security group of an earlier run.
    pub(super) group: Option<String>,
}

fn filter(name: &str, value: &str) -> Filter {
    Filter::builder().name(name).values(value).build()
}

pub(super) async fn account(
    ec2: &Client,
    arguments: &Arguments,
    architecture: &str,
) -> Result<Account, Error> {
    let missing = |what: &str| Error::Setup(what.to_owned());
    let which = arguments
        .vpc
        .as_ref()
        .map_or_else(|| filter("is-default", "true"), |id| filter("vpc-id", id));
    let vpcs = ec2
        .describe_vpcs()
        .filters(which)
        .send()
        .await
        .map_err(|error| denied("ec2:DescribeVpcs")(failure(&error)))?;
    let vpc = vpcs
        .vpcs()
        .first()
        .ok_or_else(|| missing("no such VPC, or no default one in this region: pass --vpc"))?;
    let (id, vpc) = (
        vpc.owner_id().unwrap_or_default().to_owned(),
        vpc.vpc_id().unwrap_or_default().to_owned(),
    );

    let subnets = public_subnets(ec2, &vpc)
        .await
        .map_err(denied("ec2:DescribeSubnets"))?;
    if subnets.is_empty() {
        return Err(missing(
            "the VPC has no subnet that assigns public addresses: pass another --vpc, or write ec2.toml by hand",
        ));
    }
    let types = offered(ec2, &arguments.types)
        .await
        .map_err(denied("ec2:DescribeInstanceTypeOfferings"))?;
    if types.is_empty() {
        return Err(missing(
            "the region offers none of the instance types: pass --types or another --region",
        ));
    }
    let image = newest_image(ec2, architecture)
        .await
        .map_err(denied("ec2:DescribeImages"))?;
    let image = image.ok_or_else(|| {
        missing("the region has no Deep Learning Base image: write ec2.toml by hand")
    })?;
    let groups = ec2
        .describe_security_groups()
        .filters(filter("vpc-id", &vpc))
        .filters(filter("group-name", GROUP_NAME));
    let groups = groups
        .send()
        .await
        .map_err(|error| denied("ec2:DescribeSecurityGroups")(failure(&error)))?;
    Ok(Account {
        id,
        vpc,
        subnets,
        types,
        image: image.image_id.unwrap_or_default(),
        image_name: image.name.unwrap_or_default(),
        group: groups
            .security_groups()
            .first()
            .and_then(|group| group.group_id.clone()),
    })
}

/// One for each zone.
async fn public_subnets(ec2: &Client, vpc: &str) -> Result<Vec<String>, Failure> {
    let all = ec2
        .describe_subnets()
        .filters(filter("vpc-id", vpc))
        .send()
        .await
        .map_err(|error| failure(&error))?;
    let public = all
        .subnets()
        .iter()
        .filter(|subnet| subnet.map_public_ip_on_launch() == Some(true));
    let by_zone: BTreeMap<_, _> = public
        .filter_map(|subnet| subnet.availability_zone().zip(subnet.subnet_id()))
        .collect();
    Ok(by_zone.into_values().map(str::to_owned).collect())
}

async fn offered(ec2: &Client, types: &[String]) -> Result<Vec<String>, Failure> {
    let filter = Filter::builder()
        .name("instance-type")
        .set_values(Some(types.to_vec()))
        .build();
    let pages = ec2
        .describe_instance_type_offerings()
        .filters(filter)
        .into_paginator()
        .items()
        .send();
    let offerings = pages.try_collect().await.map_err(|error| failure(&error))?;
    let names: BTreeSet<_> = offerings
        .iter()
        .filter_map(|one| Some(one.instance_type()?.as_str().to_owned()))
        .collect();
    Ok(names.into_iter().collect())
}

async fn newest_image(ec2: &Client, architecture: &str) -> Result<Option<Image>, Failure> {
    let request = ec2
        .describe_images()
        .owners("amazon")
        .filters(filter("name", IMAGE_NAME))
        .filters(filter("architecture", architecture));
    let images = request
        .send()
        .await
        .map_err(|error| failure(&error))?
        .images
        .unwrap_or_default();
    // Names end with their date.
    Ok(images
        .into_iter()
        .max_by(|one, other| one.name.cmp(&other.name)))
}
