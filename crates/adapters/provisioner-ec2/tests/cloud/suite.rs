//! What the cluster relies on, and what EC2 may answer instead.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use provisioner::{
    Check, Error, FailureKind, Instance, InstanceState, Launch, Order, Provider, ProviderConfig,
    conformance, start,
};
use tempfile::TempDir;
use types::{DurationMs, Incarnation, LogIndex};

use crate::proxy::{Fault, Proxy, QUOTA};
use crate::server::Moto;

const ORDER: Order = Order {
    incarnation: Incarnation(1),
    log_index: LogIndex(1),
};

struct Lab {
    moto: Moto,
    proxy: Proxy,
    directory: TempDir,
    provider: Provider,
}

impl Lab {
    fn new() -> Self {
        let moto = Moto::start();
        let proxy = Proxy::start(moto.port);
        let directory = tempfile::tempdir().unwrap();
        let (subnet, image) = (moto.subnet("us-east-1a"), moto.image("plain"));
        let program = directory.path().join("muster");
        fs::copy("/bin/true", &program).unwrap();
        let sum = std::process::Command::new("sha256sum")
            .arg(&program)
            .output()
            .unwrap()
            .stdout;
        let sha256 = String::from_utf8_lossy(&sum[..64]);
        let group = moto.security_group();
        let settings = format!(
            r#"region = "us-east-1"
endpoint = "http://127.0.0.1:{}"
types = ["g4dn.xlarge", "c6i.xlarge"]
subnets = ["{subnet}"]
security_groups = ["{group}"]
image = "{image}"
root_gib = 100
[binary]
sha256 = "{sha256}"
urls = ["file://{}"]
"#,
            proxy.port,
            program.display()
        );
        let file = directory.path().join("ec2.toml");
        fs::write(&file, settings).unwrap();
        let provider = provider(&file, "test");
        Self {
            moto,
            proxy,
            directory,
            provider,
        }
    }

    /// Other settings: these lines, in place of those with these keys.
    fn settings(&self, without: &[&str], lines: &str) -> PathBuf {
        let text = fs::read_to_string(self.directory.path().join("ec2.toml")).unwrap();
        let kept = text
            .lines()
            .filter(|line| !without.iter().any(|key| line.starts_with(key)));
        let file = self.directory.path().join("other.toml");
        fs::write(
            &file,
            [lines]
                .into_iter()
                .chain(kept)
                .collect::<Vec<_>>()
                .join("\n"),
        )
        .unwrap();
        file
    }

    fn assert_sent(&self, fields: &[&str]) {
        let sent = self.proxy.newest("RunInstances");
        for needed in fields {
            assert!(sent.contains(needed), "{needed} in {sent}");
        }
    }

    async fn launch(&self, token: &str, spot: bool) -> Result<Instance, Error> {
        self.provider.launch(ORDER, launch(token, spot)).await
    }

    /// The kind of what the provider refused.
    async fn refused(&self, token: &str) -> FailureKind {
        match self.launch(token, false).await {
            Err(Error::Refused(failure)) => {
                println!("{failure}");
                failure.kind
            }
            other => panic!("{other:?}"),
        }
    }
}

fn provider(settings: &Path, key: &str) -> Provider {
    let pair = |name: &str, value: &str| (name.to_owned(), value.to_owned());
    let config = ProviderConfig {
        program: env!("CARGO_BIN_EXE_provisioner-ec2").into(),
        arguments: vec![settings.to_str().unwrap().to_owned()],
        variables: vec![
            pair("AWS_ACCESS_KEY_ID", key),
            pair("AWS_SECRET_ACCESS_KEY", key),
            pair("AWS_EC2_METADATA_DISABLED", "true"),
            pair("HOME", "/nonexistent"),
        ],
        orders_file: settings.with_extension("orders"),
        deadline: Duration::from_secs(90),
    };
    let (provider, conversation) = start(config).unwrap();
    tokio::spawn(conversation);
    provider
}

fn launch(token: &str, spot: bool) -> Launch {
    Launch {
        client_token: token.to_owned(),
        offer: "g4dn.xlarge".to_owned(),
        zone: "us-east-1a".to_owned(),
        spot,
        arguments: vec!["up".to_owned(), "--join".to_owned(), "muster1.x".to_owned()],
        variables: vec![("MUSTER_LABELS".to_owned(), "[\"cloud=yes\"]".to_owned())],
        tags: vec![("muster-cluster".to_owned(), "c1".to_owned())],
        end_after_ms: DurationMs(1_800_000),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn machines_are_offered_launched_listed_and_terminated() {
    let lab = Lab::new();
    let offers = lab.provider.offers().await.unwrap();
    println!("{offers:#?}");
    let offer = |name: &str, spot: bool| {
        let found = offers.iter().find(|o| o.name == name && o.spot == spot);
        found.expect("it is offered")
    };
    let gpu = offer("g4dn.xlarge", false);
    assert_eq!(gpu.price_microdollars_per_hour, 526_000);
    assert_eq!(gpu.cpu_milli, 4_000);
    // Less than it is sold with: its system takes a part.
    let memory = gpu.memory_bytes >> 30;
    assert!((14..16).contains(&memory), "{memory}");
    assert_eq!(gpu.gpus[0].model, "Tesla T4");
    assert_eq!(gpu.zone, "us-east-1a");
    assert!(offer("g4dn.xlarge", true).price_microdollars_per_hour > 0);
    assert!(offer("c6i.xlarge", false).gpus.is_empty());

    let launched = lab.launch("i-1", true).await.unwrap();
    assert_eq!(launched.offer, "g4dn.xlarge");
    let listed = lab.provider.list().await.unwrap();
    assert_eq!(listed.len(), 1);
    assert_eq!(listed[0].client_token, "i-1");
    assert_eq!(listed[0].state, InstanceState::Running);
    assert!(listed[0].spot, "{listed:?}");
    let cluster = ("muster-cluster".to_owned(), "c1".to_owned());
    assert!(listed[0].tags.contains(&cluster), "{listed:?}");
    lab.assert_sent(&[
        "InstanceInitiatedShutdownBehavior=terminate",
        "MetadataOptions.HttpTokens=required",
        "InstanceMarketOptions.SpotOptions.SpotInstanceType=one-time",
        "BlockDeviceMapping.1.Ebs.VolumeSize=100",
        "ClientToken=i-1",
    ]);
    let script = lab.moto.user_data(&launched.id);
    assert!(
        script.contains("/usr/local/bin/muster 'up' '--join' 'muster1.x'"),
        "{script}"
    );
    assert!(
        script.contains("MUSTER_INSTANCE_METADATA='http://169.254.169.254'"),
        "{script}"
    );

    lab.provider.console(launched.id.clone()).await.unwrap();
    lab.provider
        .terminate(ORDER, launched.id.clone())
        .await
        .unwrap();
    lab.provider
        .terminate(ORDER, launched.id.clone())
        .await
        .unwrap();
    let ended = lab.provider.list().await.unwrap().remove(0);
    assert_eq!(ended.state, InstanceState::Ended);
    assert!(!ended.ended_because.is_empty(), "{ended:?}");
    assert!(ended.ended_at >= Some(ended.launched_at), "{ended:?}");
    let unknown = lab
        .provider
        .terminate(ORDER, "i-0123456789abcdef0".to_owned())
        .await;
    let Err(Error::Refused(unknown)) = unknown else {
        panic!("{unknown:?}");
    };
    assert_eq!(unknown.kind, FailureKind::Unknown);
}

#[tokio::test(flavor = "multi_thread")]
async fn one_intent_is_one_machine_whatever_is_lost_on_the_way() {
    let lab = Lab::new();
    // Started, and the answer is lost: the kit asks again with the same token.
    lab.proxy.plan("RunInstances", &[Fault::LoseAnswer]);
    let first = lab.launch("i-1", false).await.unwrap();
    let again = lab.launch("i-1", false).await.unwrap();
    assert_eq!(first.id, again.id);
    assert_eq!(lab.proxy.count("RunInstances"), 3);
    // EC2 does not list it yet: it is known all the same.
    lab.proxy.plan("DescribeInstances", &[Fault::SeeNothing]);
    let listed = lab.provider.list().await.unwrap();
    assert_eq!(
        listed.iter().map(|i| &i.id).collect::<Vec<_>>(),
        [&first.id]
    );
    assert_eq!(lab.provider.list().await.unwrap().len(), 1);
    // The token for something else.
    let mut other = launch("i-1", false);
    other.offer = "c6i.xlarge".to_owned();
    let Err(Error::Refused(mismatch)) = lab.provider.launch(ORDER, other).await else {
        panic!("another machine under the same token");
    };
    assert_eq!(mismatch.kind, FailureKind::Invalid, "{mismatch}");
    // More than a page of them.
    for number in 2..=7 {
        lab.launch(&format!("i-{number}"), false).await.unwrap();
    }
    assert_eq!(lab.provider.list().await.unwrap().len(), 7);
    assert!(lab.proxy.newest("DescribeInstances").contains("NextToken"));
}

#[tokio::test(flavor = "multi_thread")]
async fn each_refusal_says_what_helps() {
    let lab = Lab::new();
    let refuse = |code| Fault::Refuse(500, code);
    lab.proxy
        .plan("RunInstances", &[refuse("InsufficientInstanceCapacity")]);
    assert_eq!(lab.refused("i-1").await, FailureKind::NoCapacity);
    assert_eq!(
        lab.proxy.count("RunInstances"),
        1,
        "other offers are tried at once"
    );
    lab.proxy
        .plan("RunInstances", &[Fault::Refuse(400, "VcpuLimitExceeded")]);
    assert_eq!(lab.refused("i-1").await, FailureKind::OverQuota);
    lab.proxy.plan(
        "RunInstances",
        &[Fault::Refuse(403, "UnauthorizedOperation")],
    );
    assert_eq!(lab.refused("i-1").await, FailureKind::Unauthorized);
    lab.proxy
        .plan("RunInstances", &[Fault::Refuse(400, "SomethingNew")]);
    assert_eq!(lab.refused("i-1").await, FailureKind::Invalid);
    // Throttled for a moment: waited for. For long: told.
    let throttled = Fault::Refuse(503, "RequestLimitExceeded");
    lab.proxy.plan("RunInstances", &[throttled, throttled]);
    lab.launch("i-1", false).await.unwrap();
    lab.proxy.plan("RunInstances", &[throttled; 4]);
    assert_eq!(lab.refused("i-2").await, FailureKind::Temporary);
    assert_eq!(lab.provider.list().await.unwrap().len(), 1);
    lab.proxy.plan("DescribeInstances", &[Fault::LoseAnswer; 4]);
    let said = lab.provider.list().await.unwrap_err().to_string();
    assert!(
        said.contains("did not answer") && !said.contains('{'),
        "{said}"
    );
}

fn found<'a>(checks: &'a [Check], name: &str) -> &'a Check {
    let check = checks.iter().find(|check| check.name == name);
    check.unwrap_or_else(|| panic!("no {name} in {checks:#?}"))
}

#[tokio::test(flavor = "multi_thread")]
async fn the_check_names_what_is_missing() {
    let lab = Lab::new();
    lab.proxy.plan(QUOTA, &[Fault::SeeNothing]);
    let checks = lab.provider.check().await.unwrap();
    println!("{checks:#?}");
    for name in [
        "credentials",
        "machines",
        "subnets",
        "security groups",
        "image",
        "may launch",
    ] {
        assert!(found(&checks, name).ok, "{name}");
    }
    assert!(
        !found(&checks, "GPU driver").ok,
        "the image has a plain name"
    );
    assert_missing(&checks, "G quota, on demand", "quotas/L-DB2E81BA");
    assert!(found(&checks, "G quota, spot").ok);
    assert!(
        found(&checks, "program runs on image")
            .message
            .contains("glibc 2.")
    );
    assert!(
        found(&checks, "security groups")
            .message
            .contains("multi-node jobs will hang")
    );
    lab.proxy.plan(
        "RunInstances",
        &[Fault::Refuse(403, "UnauthorizedOperation"); 2],
    );
    let checks = lab.provider.check().await.unwrap();
    let launch = found(&checks, "may launch");
    assert!(
        !launch.ok && launch.message.contains("deploy/ec2-policy.json"),
        "{launch:?}"
    );
    assert!(
        lab.provider.list().await.unwrap().is_empty(),
        "nothing was started"
    );

    // Rights over a machine are tried on one, and the program where it is.
    lab.launch("i-1", false).await.unwrap();
    lab.proxy.plan(
        "TerminateInstances",
        &[Fault::Refuse(403, "UnauthorizedOperation")],
    );
    let program = lab.directory.path().join("muster");
    fs::write(&program, "newer").unwrap();
    let checks = lab.provider.check().await.unwrap();
    assert_missing(&checks, "may terminate", "UnauthorizedOperation");
    assert_missing(&checks, "program", "correct `sha256`");
    fs::remove_file(program).unwrap();
    let checks = lab.provider.check().await.unwrap();
    assert_missing(&checks, "program", "cannot be fetched");
    assert!(found(&checks, "may terminate").ok, "{checks:?}");

    let nobody = provider(&lab.directory.path().join("ec2.toml"), "");
    let checks = nobody.check().await.unwrap();
    assert!(
        checks[0].message.contains("no AWS credentials were found"),
        "{checks:?}"
    );
}

fn assert_missing(checks: &[Check], name: &str, words: &str) {
    let check = found(checks, name);
    println!("{check:?}");
    assert!(!check.ok && check.message.contains(words), "{check:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_launch_template_is_checked_and_launched_with_its_image_disks_and_interface() {
    let lab = Lab::new();
    lab.moto.template(&[
        &format!("ImageId={}", lab.moto.image("with-nvidia")),
        "BlockDeviceMapping.1.DeviceName=/dev/sda1",
        "BlockDeviceMapping.1.Ebs.VolumeSize=20",
        "BlockDeviceMapping.1.Ebs.DeleteOnTermination=false",
        "NetworkInterface.1.DeviceIndex=0",
        "NetworkInterface.1.AssociatePublicIpAddress=true",
    ]);
    let provider = provider(
        &lab.settings(&["image"], "launch_template = 'muster'"),
        "test",
    );
    let checks = provider.check().await.unwrap();
    assert!(found(&checks, "GPU driver").ok, "{checks:?}");
    assert_missing(&checks, "root volume", "20 GiB");
    assert_missing(&checks, "disks end with machines", "/dev/sda1");
    provider.launch(ORDER, launch("i-1", false)).await.unwrap();
    lab.assert_sent(&[
        "LaunchTemplate.LaunchTemplateName=muster",
        "NetworkInterface.1.SubnetId=",
        "NetworkInterface.1.SecurityGroupId.1=",
        "NetworkInterface.1.AssociatePublicIpAddress=true",
    ]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_system_disk_gets_its_throughput_and_the_iops_for_it() {
    let lab = Lab::new();
    let provider = provider(&lab.settings(&[], "root_mib_per_second = 1000"), "test");
    provider.launch(ORDER, launch("i-1", false)).await.unwrap();
    lab.assert_sent(&["Ebs.Throughput=1000", "Ebs.Iops=4000"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn each_zone_has_its_offers_and_a_type_that_the_region_lacks_takes_none_away() {
    let lab = Lab::new();
    let subnets = ["us-east-1a", "us-east-1b"].map(|zone| lab.moto.subnet(zone));
    let lines = format!(
        "subnets = {subnets:?}\ntypes = ['g4dn.xlarge', 'z9.huge']\nkey = 'ada'\npublic_address = true"
    );
    let provider = provider(
        &lab.settings(&["subnets", "types", "root_gib"], &lines),
        "test",
    );
    let offers = provider.offers().await.unwrap();
    let zones = offers.iter().filter(|one| !one.spot).map(|one| &one.zone);
    assert_eq!(zones.collect::<Vec<_>>(), ["us-east-1a", "us-east-1b"]);
    assert_missing(&provider.check().await.unwrap(), "machines", "z9.huge");
    let mut there = launch("i-1", false);
    there.zone = "us-east-1b".to_owned();
    let launched = provider.launch(ORDER, there).await.unwrap();
    // The images of moto keep their disks.
    lab.assert_sent(&[&subnets[1], "KeyName=ada", "Ebs.DeleteOnTermination=true"]);

    lab.proxy.plan(
        "GetConsoleOutput",
        &[Fault::Refuse(400, "UnsupportedOperation")],
    );
    provider.console(launched.id.clone()).await.unwrap();
    provider.console(launched.id).await.unwrap();
    assert!(lab.proxy.newest("GetConsoleOutput").contains("Latest=true"));
}

#[tokio::test(flavor = "multi_thread")]
async fn it_is_a_provider_by_the_check_of_all_providers() {
    let lab = Lab::new();
    let settings = lab.settings(
        &["image"],
        &format!("image = '{}'", lab.moto.image("with-nvidia")),
    );
    let words = [
        "AWS_ACCESS_KEY_ID=test",
        "AWS_SECRET_ACCESS_KEY=test",
        env!("CARGO_BIN_EXE_provisioner-ec2"),
        settings.to_str().unwrap(),
    ];
    let (words, machine) = (words.map(str::to_owned), ["up".to_owned()]);
    let checks = conformance("env".as_ref(), &words, &machine, lab.directory.path())
        .await
        .unwrap();
    assert!(
        checks.len() >= 15 && checks.iter().all(|one| one.ok),
        "{checks:#?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn init_creates_nothing_without_consent_and_then_everything_that_a_launch_needs() {
    let (moto, directory) = (Moto::start(), tempfile::tempdir().unwrap());
    let (file, endpoint) = (
        directory.path().join("ec2.toml"),
        format!("http://127.0.0.1:{}", moto.port),
    );
    let init = |more: &[&str]| {
        let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_provisioner-ec2"));
        command
            .args([
                "init",
                "--program",
                "/bin/true",
                "--region",
                "us-east-1",
                "--settings",
            ])
            .arg(&file)
            .args(more);
        command
            .env_clear()
            .envs(std::env::var_os("PATH").map(|path| ("PATH", path)));
        command.envs([
            ("AWS_ENDPOINT_URL", &*endpoint),
            ("AWS_ACCESS_KEY_ID", "test"),
            ("AWS_SECRET_ACCESS_KEY", "test"),
            ("AWS_EC2_METADATA_DISABLED", "true"),
        ]);
        let output = command.output().unwrap();
        (
            output.status.success(),
            String::from_utf8(output.stderr).unwrap(),
        )
    };
    for (more, reason) in [
        (&[][..], "nothing was changed"),
        (&["--yes", "--vpc", "vpc-1"], "no such VPC"),
        (
            &["--yes", "--types", "g0.none"],
            "none of the instance types",
        ),
    ] {
        let (succeeded, said) = init(more);
        assert!(!succeeded && said.contains(reason), "{said}");
    }
    assert!(!file.exists() && !moto.ask("DescribeSecurityGroups").contains(">muster<"));

    for verb in ["create the security group", "use the security group"] {
        let (succeeded, said) = init(&["--yes"]);
        assert!(
            succeeded && said.contains(verb) && said.contains("24.04) 20261106"),
            "{said}"
        );
    }
    fs::write(
        &file,
        format!(
            "endpoint = {endpoint:?}\n{}",
            fs::read_to_string(&file).unwrap()
        ),
    )
    .unwrap();
    let provider = provider(&file, "test");
    let checks = provider.check().await.unwrap();
    assert!(checks.iter().all(|check| check.ok), "{checks:#?}");
    assert!(found(&checks, "program").message.ends_with("has it"));
    assert_eq!(found(&checks, "security groups").message, "muster");
    let launched = provider.launch(ORDER, launch("i-1", false)).await.unwrap();
    assert!(moto.user_data(&launched.id).contains("X-Amz-Signature="));
}
