//! The calls of a roll: lists the servers' launch templates and machines, selects among the templates' versions, ends a
//! machine, and looks for newer stock images.

use std::collections::BTreeMap;

use aws_sdk_ec2::config::http::HttpResponse;
use aws_sdk_ec2::error::{ProvideErrorMetadata, SdkError};
use aws_sdk_ec2::types::{Filter, Instance, InstanceStateName, Tag};
use rebound_core::state::generations::Sources;
use rebound_core::state::rolls::Selection;
use rebound_core::types::InstanceId;
use rebound_ec2::roll::{
    ADDRESS_TAG, GROUP_TAG, Group, RollCall, RollReply, SERVERS_TAG, SIZE_TAG, ServerMachine, Template,
    TemplateVersion,
};

use crate::{Ec2, RegionClient, RequestFailure, autoscaling};

/// The states of a machine that has not ended.
const NOT_ENDED: [&str; 5] = ["pending", "running", "stopping", "stopped", "shutting-down"];
/// Maximum number of launch templates in one page of a list.
pub(crate) const TEMPLATES_PAGE: i32 = 200;
/// How the names of the stock images begin. A date follows, and then the kernel and the architecture.
const STOCK: &str = "al2023-ami-2023.";

/// Says which request failed, and why.
fn failed<E>(request: &'static str) -> impl Fn(SdkError<E, HttpResponse>) -> String
where
    E: ProvideErrorMetadata + std::error::Error + 'static,
{
    move |error| format!("{request}: {}", RequestFailure::of(&error).why)
}

pub(crate) fn filter(name: &str, values: &[&str]) -> Filter {
    let values = values.iter().map(ToString::to_string).collect();
    Filter::builder().name(name).set_values(Some(values)).build()
}

pub(crate) fn tag<'a>(tags: &'a [Tag], key: &str) -> Option<&'a str> {
    tags.iter().find(|one| one.key() == Some(key))?.value()
}

impl Ec2 {
    /// Makes a call for a roll of servers that run in the region `home`.
    ///
    /// # Errors
    ///
    /// Which request failed, and why.
    pub async fn roll(&self, home: &str, call: &RollCall) -> Result<RollReply, String> {
        let own = self.region(home)?;
        let of_servers = filter(&format!("tag:{SERVERS_TAG}"), &[&self.cluster]);
        match call {
            RollCall::Groups => own.groups(of_servers).await.map(RollReply::Groups),
            RollCall::Machines => own.server_machines(of_servers).await.map(RollReply::Machines),
            RollCall::Select { selection, group } => {
                own.select(selection).await?;
                if let Some(group) = group {
                    autoscaling::follow(&own.config, group, &selection.template).await?;
                }
                Ok(RollReply::Done)
            }
            RollCall::Terminate(machine) => {
                let request = own.client.terminate_instances().instance_ids(&machine.0);
                request.send().await.map_err(failed("TerminateInstances"))?;
                Ok(RollReply::Done)
            }
            RollCall::NewestImages(sources) => {
                self.newest_images(sources.clone()).await.map(RollReply::Sources)
            }
        }
    }

    fn region(&self, name: &str) -> Result<&RegionClient, String> {
        let own = self.regions.get(name);
        own.ok_or_else(|| format!("{name} is not in [[cloud.region]]"))
    }

    async fn newest_images(&self, mut sources: Sources) -> Result<Sources, String> {
        for (region, source) in &mut sources {
            for image in source.images.values_mut() {
                let newest = self.region(region)?.newest_image(image).await;
                *image = newest.map_err(|why| format!("{region}: {why}"))?;
            }
        }
        Ok(sources)
    }
}

impl RegionClient {
    pub(crate) async fn groups(&self, of_servers: Filter) -> Result<Vec<Group>, String> {
        let request = self.client.describe_launch_templates().filters(of_servers);
        let pages = request
            .max_results(TEMPLATES_PAGE)
            .into_paginator()
            .items()
            .send();
        let mut groups: BTreeMap<String, Group> = BTreeMap::new();
        for found in pages
            .try_collect()
            .await
            .map_err(failed("DescribeLaunchTemplates"))?
        {
            let id = found.launch_template_id().unwrap_or_default();
            let need = |key| {
                tag(found.tags(), key).ok_or_else(|| format!("the launch template {id} lacks the tag {key}"))
            };
            let (name, address, size) = (need(GROUP_TAG)?, need(ADDRESS_TAG)?, need(SIZE_TAG)?);
            let template = Template {
                id: id.to_owned(),
                default: self.template_version(id, "$Default").await?,
                latest: self.template_version(id, "$Latest").await?,
            };
            let group = groups.entry(name.to_owned()).or_insert_with(|| Group {
                name: name.to_owned(),
                address: address.to_owned(),
                templates: BTreeMap::new(),
            });
            if let Some(other) = group.templates.insert(size.to_owned(), template) {
                return Err(format!(
                    "the launch templates {id} and {} have the same tags",
                    other.id
                ));
            }
        }
        Ok(groups.into_values().collect())
    }

    async fn template_version(&self, template: &str, version: &str) -> Result<TemplateVersion, String> {
        let request = self.client.describe_launch_template_versions();
        let answer = request
            .launch_template_id(template)
            .versions(version)
            .send()
            .await;
        let answer = answer.map_err(failed("DescribeLaunchTemplateVersions"))?;
        let found = answer.launch_template_versions().first().and_then(|one| {
            Some(TemplateVersion {
                number: u32::try_from(one.version_number()?).ok()?,
                instance_type: one.launch_template_data()?.instance_type()?.as_str().to_owned(),
            })
        });
        found.ok_or_else(|| {
            format!("version {version} of the launch template {template} names no instance type")
        })
    }

    async fn server_machines(&self, of_servers: Filter) -> Result<Vec<ServerMachine>, String> {
        let request = self.client.describe_instances().filters(of_servers);
        let request = request.filters(filter("instance-state-name", &NOT_ENDED));
        let pages = request.into_paginator().items().send();
        let all = pages.try_collect().await.map_err(failed("DescribeInstances"))?;
        let machine = |one: &Instance| {
            Some(ServerMachine {
                id: InstanceId(one.instance_id()?.to_owned()),
                group: tag(one.tags(), "aws:autoscaling:groupName")?.to_owned(),
                template: tag(one.tags(), "aws:ec2launchtemplate:id")?.to_owned(),
                version: tag(one.tags(), "aws:ec2launchtemplate:version")?.parse().ok()?,
                instance_type: one.instance_type()?.as_str().to_owned(),
                is_ending: *one.state()?.name()? == InstanceStateName::ShuttingDown,
            })
        };
        Ok(all
            .iter()
            .flat_map(|one| one.instances())
            .filter_map(machine)
            .collect())
    }

    async fn select(&self, selection: &Selection) -> Result<(), String> {
        for (template, version) in &selection.versions {
            let request = self.client.modify_launch_template().launch_template_id(template);
            let answer = request.default_version(version.to_string()).send().await;
            answer.map_err(failed("ModifyLaunchTemplate"))?;
        }
        Ok(())
    }

    /// The newest image with the owner, kernel and architecture of this stock image. Anybody can publish an image under
    /// any name, so the owner is what makes it safe.
    async fn newest_image(&self, id: &str) -> Result<String, String> {
        let answer = self.client.describe_images().image_ids(id).send().await;
        let answer = answer.map_err(failed("DescribeImages"))?;
        let present = answer.images().first();
        let kind = present.and_then(|one| {
            let (_, kernel) = one.name()?.strip_prefix(STOCK)?.split_once('-')?;
            Some((one.owner_id()?, format!("{STOCK}*-{kernel}")))
        });
        let (owner, names) = kind.ok_or_else(|| {
            format!(
                "{id} is no stock image of Amazon Linux 2023: use one, or set stock_images = false in [roll]"
            )
        })?;
        let request = self
            .client
            .describe_images()
            .owners(owner)
            .filters(filter("name", &[&names]));
        let pages = request
            .filters(filter("state", &["available"]))
            .into_paginator()
            .items()
            .send();
        let all = pages.try_collect().await.map_err(failed("DescribeImages"))?;
        // Of several that are as new, the last one counts: the present one.
        let newest = all.iter().chain(present).max_by_key(|one| one.creation_date());
        Ok(newest.and_then(|one| one.image_id()).unwrap_or(id).to_owned())
    }
}
