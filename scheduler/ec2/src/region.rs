//! The AWS regions where machines are bought, and the resources that were set up in each.

use std::collections::{BTreeMap, BTreeSet};

use rebound_core::state::generations::Source;
use rebound_pricer::catalogue::Arch;
use rebound_pricer::zones::Zone;
use serde::{Deserialize, Serialize};

/// Maximum number of AWS regions of one cluster.
pub const REGIONS_MAX: usize = 32;
/// Maximum number of zones of one AWS region.
pub const ZONES_MAX: usize = 16;

/// A region's previous launch template version and machine images. Launches use them as long as the `template` number
/// in the buying policy equals `generation`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PreviousTemplate {
    /// The policy's `template` number that this version and these images belong to.
    pub generation: u32,
    /// The launch template's version.
    pub version: u32,
    /// The machine image for each architecture.
    pub images: BTreeMap<Arch, String>,
}

/// What machines with a GPU start from. Images with NVIDIA's driver are large, and other workers should not pay for that.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct GpuImages {
    /// The machine image for each architecture. Generations do not change it.
    pub images: BTreeMap<Arch, String>,
    /// The name of the root disk in the launch template and in these images, such as `/dev/xvda`.
    pub device: String,
    /// The size of that disk on machines with a GPU, in GiB.
    pub disk_gib: u16,
}

/// A region where machines are bought, and the resources that launches use there. Calls to EC2 name these resources
/// explicitly, so that later changes in the account cannot alter a launch that was already decided.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Region {
    /// The region's name, such as `eu-west-1`.
    pub name: String,
    /// Id of the launch template, which defines the security group, the instance profile and the user data.
    pub template: String,
    /// The launch template's version number. `$Latest` is not allowed: it could change after a launch was decided.
    pub version: u32,
    /// The machine image for each architecture (`x86_64`, `arm64`). Without an image, no machines of that architecture
    /// are bought.
    pub images: BTreeMap<Arch, String>,
    /// Launches use `version` and `images` while the `template` number in the buying policy is this number or 0. Without
    /// it they always use them. After the policy's number changes, one new machine must join before the cluster
    /// buys many.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub generation: Option<u32>,
    /// The previous launch template version and images. Launches use them while the `template` number in the buying
    /// policy equals their `generation`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub before: Option<PreviousTemplate>,
    /// The subnet of each zone, by the zone's **id**, such as `euw1-az1`. No machines are bought in other zones.
    pub subnets: BTreeMap<String, String>,
    /// URL of an SQS queue with EC2's notices about machines, filled by EventBridge. Empty: only the machines
    /// themselves report interruptions.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub notices: String,
    /// False if machines in these subnets get no public IPv4 address. The books then charge for none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub public_addresses: Option<bool>,
    /// The size of the disk in the launch template, in GiB. With it, `push` refuses a version that would not fit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disk_gib: Option<u32>,
    /// The images of machines with a GPU. Without one for their architecture, they start from `images`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gpu: Option<GpuImages>,
}

impl Region {
    /// The launch template's version and the images for the policy's `template` number; 0 means the newest.
    ///
    /// # Errors
    ///
    /// What the region's configuration lacks, and how to fix it.
    pub fn template_for(&self, template: u32) -> Result<(u32, &BTreeMap<Arch, String>), String> {
        let is_last = template == 0 || self.generation.is_none_or(|last| last == template);
        match &self.before {
            _ if is_last => Ok((self.version, &self.images)),
            Some(before) if before.generation == template => Ok((before.version, &before.images)),
            _ => Err(format!(
                "the policy's template is {template}, and {} has no such generation: add it to [[cloud.region]], or set template in the policy",
                self.name
            )),
        }
    }

    /// Like [`Region::template_for`], but a generation's `source` counts if it is of this region's launch template. An
    /// architecture that the generation does not know has the configured image.
    ///
    /// # Errors
    ///
    /// As for [`Region::template_for`].
    pub fn source_for(
        &self,
        template: u32,
        source: Option<&Source>,
    ) -> Result<(u32, BTreeMap<Arch, String>), String> {
        let Some(source) = source.filter(|source| source.template == self.template) else {
            let (version, images) = self.template_for(template)?;
            return Ok((version, images.clone()));
        };
        let image =
            |(arch, own): (&Arch, &String)| (*arch, source.images.get(arch.name()).unwrap_or(own).clone());
        Ok((source.version, self.images.iter().map(image).collect()))
    }

    /// Architectures that have a machine image for every `template` number that this region knows.
    pub fn archs(&self) -> impl Iterator<Item = Arch> {
        let before = self.before.as_ref().map(|before| &before.images);
        let both = move |arch: &&Arch| before.is_none_or(|images| images.contains_key(*arch));
        self.images.keys().filter(both).copied()
    }

    /// The id of the zone that a subnet is in.
    pub fn zone_of(&self, subnet: &str) -> Option<&str> {
        let mut own = self.subnets.iter();
        own.find(|(_, one)| *one == subnet).map(|(zone, _)| zone.as_str())
    }

    /// The region's zones, with the architectures that can run there.
    pub fn zones(&self) -> impl Iterator<Item = Zone> {
        self.subnets.keys().map(|zone| Zone {
            region: self.name.clone(),
            zone_id: zone.clone(),
            archs: self.archs().collect(),
        })
    }

    /// The first fault of the region's configuration: the field, and how to fix it.
    fn first_error(&self) -> Option<(&'static str, String)> {
        let is_id = |prefix: &str, id: &str| {
            let rest = id.strip_prefix(prefix);
            rest.is_some_and(|rest| !rest.is_empty() && rest.bytes().all(|byte| byte.is_ascii_alphanumeric()))
        };
        let plain = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
        if self.name.is_empty() || !self.name.bytes().all(plain) {
            return Some((
                "name",
                format!("is {:?}: write a region as \"eu-west-1\"", self.name),
            ));
        }
        if !is_id("lt-", &self.template) {
            let why = format!(
                "is {:?}: write the launch template's id, such as \"lt-0abc\"",
                self.template
            );
            return Some(("template", why));
        }
        if self.version == 0 {
            return Some(("version", "is 0: the first version of a template is 1".to_owned()));
        }
        if self.images.is_empty() {
            let why = "names none: write as { x86_64 = \"ami-0abc\" }".to_owned();
            return Some(("images", why));
        }
        let is_image = |image: &&String| is_id("ami-", image);
        if let Some(image) = self.images.values().find(|image| !is_image(image)) {
            return Some((
                "images",
                format!("has {image:?}: an image's id is as \"ami-0abc\""),
            ));
        }
        if let Some(gpu) = &self.gpu
            && (!gpu.images.values().all(|image| is_image(&image))
                || gpu.device.is_empty()
                || gpu.disk_gib == 0)
        {
            let why =
                "write as { images = { x86_64 = \"ami-0abc\" }, device = \"/dev/xvda\", disk_gib = 100 }";
            return Some(("gpu", why.to_owned()));
        }
        if let Some(before) = &self.before {
            let is_other = self.generation.is_some_and(|last| last != before.generation);
            let has_images =
                !before.images.is_empty() && before.images.values().all(|image| is_image(&image));
            if !is_other || before.version == 0 || !has_images || self.archs().next().is_none() {
                let why = "name the previous version and images, set a different generation for both, and keep an architecture that both have: { generation = 1, version = 3, images = { x86_64 = \"ami-0abc\" } }";
                return Some(("before", why.to_owned()));
            }
        }
        if self.subnets.is_empty() || self.subnets.len() > ZONES_MAX {
            let why = format!("must name 1 to {ZONES_MAX}: write as {{ euw1-az1 = \"subnet-0abc\" }}");
            return Some(("subnets", why));
        }
        if let Some((zone, subnet)) = self.subnets.iter().find(|(_, one)| !is_id("subnet-", one)) {
            let why = format!("has {subnet:?} for {zone}: a subnet's id is as \"subnet-0abc\"");
            return Some(("subnets", why));
        }
        // A zone's name, such as `eu-west-1a`, may mean another zone in another account.
        if let Some(zone) = self.subnets.keys().find(|zone| !zone.contains("-az")) {
            let why = format!("has zone {zone:?}: write the zone's id, such as \"euw1-az1\", not its name");
            return Some(("subnets", why));
        }
        let subnets: BTreeSet<&String> = self.subnets.values().collect();
        if subnets.len() < self.subnets.len() {
            return Some(("subnets", "gives one subnet to two zones".to_owned()));
        }
        let is_url = |url: &str| url.starts_with("https://") || url.starts_with("http://127.0.0.1:");
        (!self.notices.is_empty() && !is_url(&self.notices)).then(|| {
            let why = "is not a URL: write the queue's, such as \"https://sqs.eu-west-1.amazonaws.com/123456789012/notices\"";
            ("notices", why.to_owned())
        })
    }
}

/// Checks the regions in a cluster's configuration.
///
/// # Errors
///
/// The first fault: index of the region, field, and how to fix it.
pub fn check(regions: &[Region]) -> Result<(), (usize, &'static str, String)> {
    let mut names = BTreeSet::new();
    for (at, region) in regions.iter().enumerate() {
        if let Some((field, why)) = region.first_error() {
            return Err((at, field, why));
        }
        if !names.insert(&region.name) {
            return Err((at, "name", format!("{} is there twice", region.name)));
        }
    }
    match regions.len() {
        1..=REGIONS_MAX => Ok(()),
        _ => Err((0, "name", format!("there must be 1 to {REGIONS_MAX} regions"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn region() -> Region {
        Region {
            name: "eu-west-1".to_owned(),
            template: "lt-0a".to_owned(),
            version: 3,
            images: [(Arch::X86, "ami-0a".to_owned())].into(),
            generation: None,
            before: None,
            subnets: [("euw1-az1".to_owned(), "subnet-0a".to_owned())].into(),
            notices: String::new(),
            public_addresses: None,
            disk_gib: None,
            gpu: None,
        }
    }

    #[test]
    fn the_policy_says_what_machines_are_made_from() {
        let mut region = region();
        assert!((0..9).all(|template| region.template_for(template) == Ok((3, &region.images))));
        region.generation = Some(7);
        region.images.insert(Arch::Arm, "ami-0b".to_owned());
        let before = PreviousTemplate {
            generation: 5,
            version: 1,
            images: [(Arch::X86, "ami-00".to_owned())].into(),
        };
        region.before = Some(before.clone());
        assert_eq!(region.template_for(5), Ok((1, &before.images)));
        assert_eq!(region.template_for(7), Ok((3, &region.images)));
        let wrong = region.template_for(6).expect_err("it was not said");
        assert!(wrong.contains("template is 6, and eu-west-1"), "{wrong}");
        // Only architectures that have both a current and a previous image count.
        assert_eq!(region.archs().collect::<Vec<_>>(), [Arch::X86]);
    }

    #[test]
    fn each_fault_names_its_field() {
        assert_eq!(check(&[region()]), Ok(()));
        let wrong = |field: &str, change: fn(&mut Region)| {
            let mut one = region();
            change(&mut one);
            let (at, named, why) = check(&[region(), one]).expect_err(field);
            assert_eq!((at, named), (1, field), "{why}");
        };
        wrong("name", |_| {});
        wrong("name", |one| one.name = "Ireland".to_owned());
        wrong("template", |one| one.template = "$Latest".to_owned());
        wrong("version", |one| one.version = 0);
        wrong("images", |one| one.images.clear());
        wrong("images", |one| {
            one.images.insert(Arch::Arm, "debian".to_owned());
        });
        wrong("before", |one| {
            let (generation, images) = (1, one.images.clone());
            // `before` is invalid unless the region has a `generation`: nothing would say when to use the previous
            // launch template version and images.
            one.before = Some(PreviousTemplate {
                generation,
                version: 1,
                images,
            });
        });
        wrong("subnets", |one| one.subnets.clear());
        wrong("subnets", |one| {
            one.subnets.insert("euw1-az2".to_owned(), "subnet-0a".to_owned());
        });
        wrong("subnets", |one| {
            one.subnets
                .insert("eu-west-1a".to_owned(), "subnet-0b".to_owned());
        });
        wrong("notices", |one| one.notices = "rebound-notices".to_owned());
        assert!(check(&[]).is_err());
    }
}
