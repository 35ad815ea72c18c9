//! Launches machines. Each launch is one EC2 fleet of type `instant`: its answer lists the started machines and the
//! missing capacity.

use std::collections::BTreeMap;

use aws_sdk_ec2::operation::create_fleet::builders::CreateFleetFluentBuilder;
use aws_sdk_ec2::operation::run_instances::builders::RunInstancesFluentBuilder;
use aws_sdk_ec2::types::{
    DefaultTargetCapacityType, FleetBlockDeviceMappingRequest, FleetEbsBlockDeviceRequest,
    FleetLaunchTemplateConfigRequest, FleetLaunchTemplateOverridesRequest,
    FleetLaunchTemplateSpecificationRequest, FleetOnDemandAllocationStrategy, FleetType,
    InstanceMarketOptionsRequest, InstanceType, LaunchTemplateAndOverridesResponse,
    LaunchTemplateSpecification, MarketType, OnDemandOptionsRequest, ResourceType, SpotAllocationStrategy,
    SpotOptionsRequest, Tag, TagSpecification, TargetCapacitySpecificationRequest,
};
use rebound_core::cloud::{CloudOutcome, Labels};
use rebound_core::state::Started;
use rebound_core::state::generations::Source;
use rebound_core::state::{Choice, ClosureReason, LaunchSpec};
use rebound_core::types::{InstanceId, LaunchId, Market};
use rebound_ec2::region::GpuImages;
use rebound_ec2::{CLUSTER_TAG, ENVIRONMENT_TAG, LAUNCH_TAG, POLICY_TAG};
use rebound_pricer::catalogue::{Arch, Kind};

use crate::errors::{ErrorClass, classify};
use crate::{Ec2, RegionClient, RequestFailure};

/// Longest value of a machine's tag, in characters.
const TAG_MAX: usize = 256;

/// EC2 takes the disk's other settings, such as its encryption, from the launch template.
fn larger_disk(gpu: &GpuImages) -> FleetBlockDeviceMappingRequest {
    let disk = FleetEbsBlockDeviceRequest::builder().volume_size(gpu.disk_gib.into());
    let mapping = FleetBlockDeviceMappingRequest::builder().device_name(&gpu.device);
    mapping.ebs(disk.build()).build()
}

impl Ec2 {
    pub(super) async fn launch(
        &self,
        client: &RegionClient,
        launch: LaunchId,
        token: &str,
        wanted: &LaunchSpec,
        labels: &Labels,
        source: Option<&Source>,
    ) -> Result<CloudOutcome, RequestFailure> {
        let request = self.fleet_from(client, launch, token, wanted, labels, source)?;
        let answer = match request.send().await.map_err(|error| RequestFailure::of(&error)) {
            Ok(answer) => answer,
            // EC2 rejected the whole request for lack of machines, so report that lack for every requested zone and
            // instance type.
            Err(RequestFailure {
                meaning: ErrorClass::Lacks(lack),
                ..
            }) => {
                let of = |one: &Choice| (one.zone_id.clone(), one.instance_type.clone(), lack);
                return Ok(CloudOutcome::Launched {
                    started: Vec::new(),
                    lacked: wanted.choices.iter().map(of).collect(),
                });
            }
            Err(failed) => return Err(failed),
        };
        let mut started = Vec::new();
        for set in answer.instances() {
            let (zone_id, instance_type) = client.zone_and_type(
                set.subnet_id(),
                set.instance_type(),
                set.launch_template_and_overrides(),
            )?;
            started.extend(set.instance_ids().iter().map(|id| Started {
                id: InstanceId(id.clone()),
                zone_id: zone_id.clone(),
                instance_type: instance_type.clone(),
            }));
        }
        let (mut lacked, mut refused, mut is_throttled) = (Vec::new(), Vec::new(), false);
        for error in answer.errors() {
            let code = error.error_code().unwrap_or_default();
            let message = error.error_message().unwrap_or_default();
            let lack = match classify(code, message, 0) {
                ErrorClass::Lacks(lack) => lack,
                // EC2 throttled this part of the launch. Do not report missing capacity, because the pool may have
                // machines. Do not retry either: a request with the same idempotency token gets the same answer.
                ErrorClass::Throttled => {
                    is_throttled = true;
                    continue;
                }
                // Report any other error as missing capacity, so that the cluster avoids the pool for a while. A retry
                // would only get the same answer.
                class => {
                    let why = format!("{code}: {message}");
                    tracing::warn!(why, "a part of a launch failed");
                    if class == ErrorClass::Refused {
                        refused.push(why);
                    }
                    ClosureReason::Capacity
                }
            };
            if let Ok((zone_id, instance_type)) =
                client.zone_and_type(None, None, error.launch_template_and_overrides())
            {
                lacked.push((zone_id, instance_type, lack));
            }
        }
        let errors = answer.errors().len();
        match refused.pop() {
            // All errors in EC2's answer were refusals, and no machine started.
            Some(why) if started.is_empty() && refused.len() + 1 == errors => Err(RequestFailure {
                meaning: ErrorClass::Refused,
                why,
            }),
            _ if started.is_empty() && lacked.is_empty() && !is_throttled => Err(RequestFailure {
                meaning: ErrorClass::Unknown,
                why: "EC2's answer to a launch contains neither machines nor errors".to_owned(),
            }),
            _ => Ok(CloudOutcome::Launched { started, lacked }),
        }
    }

    /// Builds EC2's request for a launch. It depends only on the committed launch and on the region's configuration.
    pub(super) fn fleet(
        &self,
        client: &RegionClient,
        launch: LaunchId,
        token: &str,
        wanted: &LaunchSpec,
        labels: &Labels,
    ) -> Result<CreateFleetFluentBuilder, RequestFailure> {
        self.fleet_from(client, launch, token, wanted, labels, None)
    }

    /// Like [`Ec2::fleet`], with the version and images of the launch's generation if it has some.
    fn fleet_from(
        &self,
        client: &RegionClient,
        launch: LaunchId,
        token: &str,
        wanted: &LaunchSpec,
        labels: &Labels,
        source: Option<&Source>,
    ) -> Result<CreateFleetFluentBuilder, RequestFailure> {
        // Refuse the launch if the region's configuration does not know its `template` number. The leader then tries
        // other regions, and shows the reason. An earlier leader with another configuration may already have started
        // machines for this launch; the cluster releases those machines when they are idle.
        let made = client
            .region
            .source_for(wanted.template, source)
            .map_err(|why| RequestFailure {
                meaning: ErrorClass::Refused,
                why,
            });
        let (version, images) = made?;
        let mut overrides = Vec::new();
        for (place, choice) in wanted.choices.iter().enumerate() {
            overrides.push(self.choice(client, &images, choice, place)?);
        }
        let template = FleetLaunchTemplateSpecificationRequest::builder()
            .launch_template_id(&client.region.template)
            .version(version.to_string());
        let config = FleetLaunchTemplateConfigRequest::builder()
            .launch_template_specification(template.build())
            .set_overrides(Some(overrides));
        let market = match wanted.market {
            Market::Spot => DefaultTargetCapacityType::Spot,
            Market::OnDemand | Market::None => DefaultTargetCapacityType::OnDemand,
        };
        let target = TargetCapacitySpecificationRequest::builder()
            .total_target_capacity(i32::try_from(wanted.count).unwrap_or(i32::MAX))
            .default_target_capacity_type(market);
        let request = client
            .client
            .create_fleet()
            .r#type(FleetType::Instant)
            .client_token(token)
            .launch_template_configs(config.build())
            .target_capacity_specification(target.build())
            .set_tag_specifications(Some(self.tags(launch, labels)));
        // Set no maximum price: EC2's default is the on-demand price, and a lower one would only cause more
        // interruptions.
        Ok(match wanted.market {
            Market::Spot => request.spot_options(
                SpotOptionsRequest::builder()
                    .allocation_strategy(SpotAllocationStrategy::PriceCapacityOptimized)
                    .build(),
            ),
            Market::OnDemand | Market::None => request.on_demand_options(
                OnDemandOptionsRequest::builder()
                    .allocation_strategy(FleetOnDemandAllocationStrategy::Prioritized)
                    .build(),
            ),
        })
    }

    /// Builds a `RunInstances` request for a dry run that checks permissions. When EC2 launches a fleet, it calls
    /// `RunInstances` for each machine on this server's behalf. So the dry run uses the same template, image, subnet
    /// and tags as the fleet.
    pub(super) fn machine(
        &self,
        client: &RegionClient,
        wanted: &LaunchSpec,
    ) -> Result<RunInstancesFluentBuilder, RequestFailure> {
        let made = client
            .region
            .template_for(wanted.template)
            .map_err(|why| RequestFailure {
                meaning: ErrorClass::Refused,
                why,
            });
        let (version, images) = made?;
        let mut request = client.client.run_instances();
        if let Some(choice) = wanted.choices.first() {
            let choice = self.choice(client, images, choice, 0)?;
            request = request
                .set_instance_type(choice.instance_type)
                .set_subnet_id(choice.subnet_id)
                .set_image_id(choice.image_id);
        }
        if wanted.market == Market::Spot {
            let spot = InstanceMarketOptionsRequest::builder().market_type(MarketType::Spot);
            request = request.instance_market_options(spot.build());
        }
        let template = LaunchTemplateSpecification::builder()
            .launch_template_id(&client.region.template)
            .version(version.to_string());
        Ok(request
            .launch_template(template.build())
            .min_count(1)
            .max_count(1)
            .set_tag_specifications(Some(self.tags(LaunchId(0), &Labels::default()))))
    }

    fn choice(
        &self,
        client: &RegionClient,
        images: &BTreeMap<Arch, String>,
        choice: &Choice,
        place: usize,
    ) -> Result<FleetLaunchTemplateOverridesRequest, RequestFailure> {
        // If this server's configuration cannot build the request, report an unknown outcome: an earlier leader with
        // another configuration may already have made this launch. Only listing the machines can tell.
        let refused = |why: String| RequestFailure {
            meaning: ErrorClass::Unknown,
            why,
        };
        let (zone, kind) = (&choice.zone_id, &choice.instance_type);
        let name = &client.region.name;
        let subnet = client.region.subnets.get(zone);
        let subnet = subnet.ok_or_else(|| {
            refused(format!(
                "{name} has no subnet for {zone}: add it to cloud.region.subnets"
            ))
        })?;
        let facts = self.catalogue.spec(kind);
        let gpu = facts
            .as_ref()
            .filter(|facts| facts.kind == Kind::Gpu)
            .and_then(|facts| {
                let gpu = client.region.gpu.as_ref()?;
                Some((gpu.images.get(&facts.arch)?, gpu))
            });
        let image = gpu.map(|(image, _)| image).or_else(|| images.get(&facts?.arch));
        let image = image.ok_or_else(|| {
            refused(format!(
                "{name} has no image for {kind}: add one to cloud.region.images"
            ))
        })?;
        let one = FleetLaunchTemplateOverridesRequest::builder()
            .instance_type(InstanceType::from(kind.as_str()))
            .subnet_id(subnet)
            .image_id(image)
            .set_block_device_mappings(gpu.map(|(_, gpu)| vec![larger_disk(gpu)]))
            .priority(place as f64);
        Ok(one.build())
    }

    /// The same tags for machines, their disks and their network interfaces, so that a bill shows whose they are.
    fn tags(&self, launch: LaunchId, labels: &Labels) -> Vec<TagSpecification> {
        let tag = |key: &str, value: String| Tag::builder().key(key).value(value).build();
        let tags = TagSpecification::builder()
            .tags(tag(CLUSTER_TAG, self.cluster.clone()))
            .tags(tag(LAUNCH_TAG, launch.0.to_string()))
            .tags(tag(ENVIRONMENT_TAG, plain(&labels.environment)))
            .tags(tag(POLICY_TAG, labels.policy.to_string()))
            .tags(tag("Name", format!("rebound {}", self.cluster)));
        [
            ResourceType::Instance,
            ResourceType::Volume,
            ResourceType::NetworkInterface,
        ]
        .map(|kind| tags.clone().resource_type(kind).build())
        .into()
    }
}

/// Cuts a text to the length of a tag's value, and replaces characters that EC2 does not allow there. Otherwise the
/// launch would fail.
fn plain(text: &str) -> String {
    let allowed = |c: char| {
        if c.is_alphanumeric() || " +-=._:/@".contains(c) {
            c
        } else {
            '_'
        }
    };
    text.chars().take(TAG_MAX).map(allowed).collect()
}

impl RegionClient {
    /// The zone id and instance type of one entry in EC2's answer to a launch. Prefers what EC2 reports for the started
    /// machine, and falls back on what was requested. If the answer has neither for a started machine, the launch's
    /// outcome is unknown until the machines are next listed.
    fn zone_and_type(
        &self,
        subnet: Option<&str>,
        kind: Option<&InstanceType>,
        asked: Option<&LaunchTemplateAndOverridesResponse>,
    ) -> Result<(String, String), RequestFailure> {
        let asked = asked.and_then(LaunchTemplateAndOverridesResponse::overrides);
        let subnet = subnet.or_else(|| asked?.subnet_id());
        let zone = subnet.and_then(|subnet| self.region.zone_of(subnet));
        match (zone, kind.or_else(|| asked?.instance_type())) {
            (Some(zone), Some(kind)) => Ok((zone.to_owned(), kind.as_str().to_owned())),
            _ => Err(RequestFailure {
                meaning: ErrorClass::Unknown,
                why: format!("the answer to a launch does not name its zone or type: {asked:?}"),
            }),
        }
    }
}
