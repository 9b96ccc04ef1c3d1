//! `provisioner-ec2 init`, which `muster scale init ec2` runs: finds what the account has, asks, and creates the rest.

mod discover;

use std::io::{self, Write as _};
use std::path::PathBuf;

use aws_config::SdkConfig;
use aws_sdk_ec2::Client;
use aws_sdk_ec2::error::ProvideErrorMetadata as _;
use aws_sdk_ec2::types::{IpPermission, IpRange, UserIdGroupPair};
use aws_sdk_s3::types::CreateBucketConfiguration;
use provisioner::{Failure, Requirements};

use self::discover::{Account, GROUP_NAME};
use crate::bucket::{self, Bucket};
use crate::client::{client, sdk_config};
use crate::error::Error;
use crate::failures::failure;

/// The Deep Learning image takes half of it.
const ROOT_GIB: u32 = 150;

#[derive(Debug, clap::Parser)]
pub(crate) struct Arguments {
    /// The settings file to write
    #[arg(long)]
    settings: PathBuf,
    /// The muster program that instances run
    #[arg(long)]
    program: PathBuf,
    #[arg(long)]
    region: Option<String>,
    #[arg(
        long,
        value_delimiter = ',',
        default_value = "g4dn.xlarge,g5.xlarge,g6.xlarge"
    )]
    types: Vec<String>,
    #[arg(long)]
    vpc: Option<String>,
    /// Addresses that may reach muster's ports
    #[arg(long, default_value = "0.0.0.0/0")]
    allow: String,
    #[arg(long)]
    yes: bool,
}

pub(crate) async fn run(arguments: &Arguments) -> Result<(), Error> {
    let program = std::fs::read(&arguments.program).map_err(|source| Error::Read {
        path: arguments.program.clone(),
        source,
    })?;
    let architecture = Requirements::of(&program)
        .map_err(Error::Setup)?
        .architecture;
    let config = sdk_config(arguments.region.as_deref(), None).await;
    let region = config
        .region()
        .ok_or_else(|| Error::Setup("no AWS region is configured: pass --region".to_owned()))?
        .to_string();
    let ec2 = client(&config);
    let account = Box::pin(discover::account(&ec2, arguments, architecture)).await?;
    let bucket_name = format!("muster-{}-{region}", account.id);
    if !confirm(
        &plan(arguments, &account, &region, &bucket_name),
        arguments.yes,
    )
    .map_err(Error::Terminal)?
    {
        return Err(Error::Setup(
            "nothing was changed; --yes confirms without a terminal".to_owned(),
        ));
    }

    let group = match &account.group {
        Some(group) => group.clone(),
        None => Box::pin(create_group(&ec2, &account.vpc))
            .await
            .map_err(denied("ec2:CreateSecurityGroup"))?,
    };
    Box::pin(open_ports(&ec2, &group, &arguments.allow))
        .await
        .map_err(denied("ec2:AuthorizeSecurityGroupIngress"))?;
    Box::pin(create_bucket(&config, &bucket_name, &region))
        .await
        .map_err(denied("s3:CreateBucket"))?;
    let bucket = Bucket::open(&config, &bucket_name, &arguments.program).await?;
    Box::pin(bucket.upload())
        .await
        .map_err(denied("s3:PutObject"))?;
    let settings = settings(arguments, &account, (&region, &group, &bucket_name));
    std::fs::write(&arguments.settings, settings).map_err(|source| Error::Write {
        path: arguments.settings.clone(),
        source,
    })
}

/// Names the call, which is also the permission that it needs.
fn denied(action: &'static str) -> impl Fn(Failure) -> Error {
    move |failed| Error::Setup(format!("{action} failed: {}", failed.message))
}

fn plan(arguments: &Arguments, account: &Account, region: &str, bucket: &str) -> String {
    let Account {
        id,
        vpc,
        subnets,
        types,
        image_name,
        ..
    } = account;
    let write = if arguments.settings.exists() {
        "replace"
    } else {
        "write"
    };
    let group = if account.group.is_some() {
        "use"
    } else {
        "create"
    };
    [
        format!("{write} {}, for account {id} in {region}:", arguments.settings.display()),
        format!("  types    {}", types.join(", ")),
        format!("  image    {image_name}"),
        format!("  network  {} subnets of {vpc}, with public addresses", subnets.len()),
        format!("{group} the security group \"{GROUP_NAME}\", open to itself and on ports 7718-7719 to {}", arguments.allow),
        format!("upload muster to the private S3 bucket {bucket}, creating it if needed"),
    ]
    .map(|line| format!("  {line}\n"))
    .concat()
}

fn confirm(plan: &str, is_confirmed: bool) -> io::Result<bool> {
    io::stderr().write_all(plan.as_bytes())?;
    if is_confirmed {
        return Ok(true);
    }
    io::stderr().write_all(b"No instance is launched yet. Continue? [y/N] ")?;
    let mut answer = String::new();
    io::stdin().read_line(&mut answer)?;
    Ok(matches!(answer.trim().to_lowercase().as_str(), "y" | "yes"))
}

async fn create_group(ec2: &Client, vpc: &str) -> Result<String, Failure> {
    let request = ec2
        .create_security_group()
        .vpc_id(vpc)
        .group_name(GROUP_NAME)
        .description("Instances launched by muster");
    let created = request.send().await.map_err(|error| failure(&error))?;
    Ok(created.group_id().unwrap_or_default().to_owned())
}

/// One rule at a time, so that a second run completes an interrupted one.
async fn open_ports(ec2: &Client, group: &str, allowed: &str) -> Result<(), Failure> {
    let ports = |protocol| {
        let rule = IpPermission::builder()
            .ip_protocol(protocol)
            .from_port(7_718)
            .to_port(7_719);
        rule.ip_ranges(IpRange::builder().cidr_ip(allowed).build())
    };
    let own = IpPermission::builder()
        .ip_protocol("-1")
        .user_id_group_pairs(UserIdGroupPair::builder().group_id(group).build());
    for rule in [ports("tcp"), ports("udp"), own] {
        match ec2
            .authorize_security_group_ingress()
            .group_id(group)
            .ip_permissions(rule.build())
            .send()
            .await
        {
            Err(error) if error.code() != Some("InvalidPermission.Duplicate") => {
                return Err(failure(&error));
            }
            Ok(_) | Err(_) => {}
        }
    }
    Ok(())
}

async fn create_bucket(config: &SdkConfig, name: &str, region: &str) -> Result<(), Failure> {
    // S3 rejects its default region as a location.
    let location = (region != "us-east-1").then(|| {
        CreateBucketConfiguration::builder()
            .location_constraint(region.into())
            .build()
    });
    match bucket::client(config)
        .create_bucket()
        .bucket(name)
        .set_create_bucket_configuration(location)
        .send()
        .await
    {
        Err(error) if error.code() != Some("BucketAlreadyOwnedByYou") => Err(failure(&error)),
        Ok(_) | Err(_) => Ok(()),
    }
}

/// JSON strings and lists of them are valid TOML.
fn settings(
    arguments: &Arguments,
    account: &Account,
    (region, group, bucket): (&str, &str, &str),
) -> String {
    use serde_json::json;
    format!(
        "# Written by `muster scale init ec2`. deploy/ec2.toml explains every key. To apply a change, touch muster.toml.\n\
         region = {}\ntypes = {}\nsubnets = {}\nsecurity_groups = {}\npublic_address = true\nimage = {}\nroot_gib = {ROOT_GIB}\n\n\
         [binary]\nprogram = {}\nbucket = {}\n",
        json!(region),
        json!(account.types),
        json!(account.subnets),
        json!([group]),
        json!(account.image),
        json!(arguments.program.to_string_lossy()),
        json!(bucket),
    )
}
