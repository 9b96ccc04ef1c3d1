//! What machines are made from, an image and perhaps a launch template, and what a launch has to say because of them.

use aws_sdk_ec2::types::{
    BlockDeviceMapping, EbsBlockDevice, Image, InstanceNetworkInterfaceSpecification,
    LaunchTemplateEbsBlockDevice, LaunchTemplateInstanceNetworkInterfaceSpecification,
    LaunchTemplateSpecification, ResponseLaunchTemplateData, VolumeType,
};
use provisioner::Failure;

use crate::cloud::Cloud;
use crate::failures::{failure, invalid};
use crate::settings::Settings;

/// The version of a launch template that its owner has chosen.
const VERSION: &str = "$Default";
/// What every gp3 volume includes, and the IOPS that each MiB/s of throughput requires (Amazon EBS User Guide).
const GP3_INCLUDED_IOPS: i32 = 3_000;
const GP3_IOPS_PER_MIB: i32 = 4;

/// Both, as EC2 describes them now.
#[derive(Debug)]
pub(crate) struct Blueprint<'a> {
    settings: &'a Settings,
    pub(crate) image: Image,
    /// Says nothing where there is none.
    template: ResponseLaunchTemplateData,
}

/// By its id or its name.
pub(crate) fn template(named: &str) -> LaunchTemplateSpecification {
    let template = LaunchTemplateSpecification::builder();
    let template = if named.starts_with("lt-") {
        template.launch_template_id(named)
    } else {
        template.launch_template_name(named)
    };
    template.version(VERSION).build()
}

impl Cloud {
    pub(crate) async fn blueprint(&self) -> Result<Blueprint<'_>, Failure> {
        let settings = &self.settings;
        let template = match &settings.launch_template {
            Some(named) => self.template_data(named).await?,
            None => ResponseLaunchTemplateData::builder().build(),
        };
        let id = settings.image.as_deref().or(template.image_id());
        let id = id
            .ok_or_else(|| invalid("the launch template names no image: set `image`".to_owned()))?;
        let images = self.client.describe_images().image_ids(id).send().await;
        let image = images.map_err(|e| failure(&e))?.images().first().cloned();
        let image = image
            .ok_or_else(|| invalid(format!("there is no image {id} in {}", settings.region)))?;
        let blueprint = Blueprint {
            settings,
            image,
            template,
        };
        let root = blueprint.root();
        if settings.root_mib_per_second.is_some()
            && blueprint.template_disks().any(|(name, _)| name == root)
        {
            return Err(invalid(format!(
                "the launch template defines {root}: set the throughput there, and remove root_mib_per_second"
            )));
        }
        Ok(blueprint)
    }

    async fn template_data(&self, named: &str) -> Result<ResponseLaunchTemplateData, Failure> {
        let which = template(named);
        let question = self.client.describe_launch_template_versions();
        let question = question
            .set_launch_template_id(which.launch_template_id)
            .set_launch_template_name(which.launch_template_name)
            .versions(VERSION)
            .resolve_alias(true);
        let answer = question.send().await.map_err(|e| failure(&e))?;
        let version = answer.launch_template_versions().first();
        let data = version.and_then(|version| version.launch_template_data().cloned());
        data.ok_or_else(|| {
            invalid(format!(
                "the launch template {named} has no default version"
            ))
        })
    }
}

impl Blueprint<'_> {
    fn root(&self) -> &str {
        self.image.root_device_name().unwrap_or("/dev/sda1")
    }

    fn image_disks(&self) -> impl Iterator<Item = (&str, &EbsBlockDevice)> {
        let all = self.image.block_device_mappings().iter();
        all.filter_map(|one| one.device_name().zip(one.ebs()))
    }

    fn template_disks(&self) -> impl Iterator<Item = (&str, &LaunchTemplateEbsBlockDevice)> {
        let all = self.template.block_device_mappings().iter();
        all.filter_map(|one| one.device_name().zip(one.ebs()))
    }

    /// GiB of the system disk: in the image, and on machines.
    pub(crate) fn root_gib(&self) -> (i32, i32) {
        let of_image = self.image_disks().find(|(name, _)| *name == self.root());
        let least = of_image
            .and_then(|(_, disk)| disk.volume_size())
            .unwrap_or_default();
        let wanted = match self.template_disks().find(|(name, _)| *name == self.root()) {
            Some((_, disk)) => disk.volume_size(),
            None => Some(self.settings.root_gib).filter(|gib| *gib > 0),
        };
        (least, wanted.unwrap_or(least))
    }

    /// Disks that the template wants to outlive their machines.
    pub(crate) fn kept_disks(&self) -> Vec<&str> {
        let kept = self
            .template_disks()
            .filter(|(_, disk)| disk.delete_on_termination() == Some(false));
        kept.map(|(name, _)| name).collect()
    }

    /// The size of the system disk, and that no disk of the image outlives its machine. What the template says of a disk
    /// stays, such as its encryption. None: nothing is to be said.
    pub(crate) fn disks(&self) -> Option<Vec<BlockDeviceMapping>> {
        let deleted = || EbsBlockDevice::builder().delete_on_termination(true);
        let kept = self
            .image_disks()
            .filter(|(_, disk)| disk.delete_on_termination() != Some(true));
        let mut disks: Vec<_> = kept
            .map(|(name, disk)| (name, deleted().set_volume_size(disk.volume_size())))
            .collect();
        if self.settings.root_gib > 0 {
            let throughput = self.settings.root_mib_per_second;
            let iops = throughput.map(|rate| (rate * GP3_IOPS_PER_MIB).max(GP3_INCLUDED_IOPS));
            let root = deleted()
                .volume_size(self.settings.root_gib)
                .set_throughput(throughput)
                .set_iops(iops)
                .volume_type(VolumeType::Gp3);
            disks.retain(|(name, _)| *name != self.root());
            disks.insert(0, (self.root(), root));
        }
        disks.retain(|(name, _)| self.template_disks().all(|(own, _)| own != *name));
        let mappings = disks.into_iter().map(|(name, disk)| {
            BlockDeviceMapping::builder()
                .device_name(name)
                .ebs(disk.build())
                .build()
        });
        Some(mappings.collect::<Vec<_>>()).filter(|all| !all.is_empty())
    }

    /// Network interfaces in a subnet, where the template has some or the settings speak of a public address: EC2 then refuses
    /// a subnet and security groups beside them.
    pub(crate) fn interfaces(
        &self,
        subnet: &str,
    ) -> Option<Vec<InstanceNetworkInterfaceSpecification>> {
        let plain = [LaunchTemplateInstanceNetworkInterfaceSpecification::builder().build()];
        let given = match self.template.network_interfaces() {
            [] => self.settings.public_address.map(|_| &plain[..])?,
            given => given,
        };
        let interfaces = given.iter().map(|one| {
            let groups = self.settings.groups().or_else(|| one.groups.clone());
            let public = self
                .settings
                .public_address
                .or(one.associate_public_ip_address());
            InstanceNetworkInterfaceSpecification::builder()
                .device_index(one.device_index().unwrap_or(0))
                .set_network_card_index(one.network_card_index())
                .set_interface_type(one.interface_type.clone())
                .subnet_id(subnet)
                .set_groups(groups)
                .set_associate_public_ip_address(public)
                .delete_on_termination(true)
                .build()
        });
        Some(interfaces.collect())
    }
}
