//! Emulates, for the local cloud, the part of EC2's Query API that the cluster uses to buy machines and read prices. A
//! run with `--as-ec2` therefore exercises the same code as a run on EC2.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use http::StatusCode;
use percent_encoding::percent_decode_str;
use rebound_core::cloud::{CloudCall, CloudOutcome, ListedMachine};
use rebound_core::state::{Choice, ClosureReason, LaunchSpec};
use rebound_core::types::{InstanceId, LaunchId, Market, Pool, Time};
use rebound_ec2::region::{self, Region};
use rebound_ec2::{CLUSTER_TAG, LAUNCH_TAG};
use rebound_pricer::catalogue::{Arch, Catalogue};
use rebound_pricer::feed::{parse_time, time_text};
use rebound_sim::play::SimMarket;

/// Maximum number of items on a page of an answer, whatever number the caller asks for.
const PAGE: usize = 1_000;
const XMLNS: &str = "http://ec2.amazonaws.com/doc/2016-11-15/";

/// The decoded fields of a request to EC2's API, by name.
type Fields = BTreeMap<String, String>;
/// EC2's refusal of a request: the HTTP status, EC2's error code, and the message.
type Refusal = (StatusCode, &'static str, String);

/// The name of the local cloud's subnet in a zone.
pub fn subnet(zone_id: &str) -> String {
    let plain: String = zone_id.chars().filter(char::is_ascii_alphanumeric).collect();
    format!("subnet-{plain}")
}

/// The market's regions, as servers must know them to use the local cloud as if it were EC2.
///
/// # Errors
///
/// If the recording has names of zones, which differ between AWS accounts, instead of their ids.
pub fn regions(market: &SimMarket) -> Result<Vec<Region>, String> {
    let mut regions: BTreeMap<&str, Region> = BTreeMap::new();
    for pool in market.on_demand.keys() {
        let region = regions.entry(&pool.region).or_insert_with(|| Region {
            name: pool.region.clone(),
            template: "lt-local".to_owned(),
            version: 1,
            images: [Arch::X86, Arch::Arm]
                .map(|arch| (arch, "ami-local".to_owned()))
                .into(),
            generation: None,
            before: None,
            subnets: BTreeMap::new(),
            notices: String::new(),
            public_addresses: None,
            disk_gib: None,
            gpu: None,
        });
        region.subnets.insert(pool.zone_id.clone(), subnet(&pool.zone_id));
    }
    let regions: Vec<Region> = regions.into_values().collect();
    region::check(&regions).map_err(|(_, field, why)| format!("{field} {why}"))?;
    Ok(regions)
}

/// The region that a request was signed for, from its header `… Credential=KEY/DATE/REGION/ec2/aws4_request, …`.
pub fn region(authorization: &str) -> Option<&str> {
    let (_, scope) = authorization.split_once("Credential=")?;
    scope.split('/').nth(2)
}

/// Parses the fields of a URL-encoded form, the body of a request.
pub fn fields(body: &str) -> Fields {
    let decoded = |text: &str| {
        let text = text.replace('+', " ");
        percent_decode_str(&text).decode_utf8_lossy().into_owned()
    };
    let pairs = body
        .split('&')
        .map(|pair| pair.split_once('=').unwrap_or((pair, "")));
    pairs
        .map(|(name, value)| (decoded(name), decoded(value)))
        .collect()
}

/// An XML element with this name. `inner` is already XML.
fn tag(name: &str, inner: &str) -> String {
    format!("<{name}>{inner}</{name}>")
}

fn escaped(text: &str) -> String {
    text.replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('>', "&gt;")
}

fn response(action: &str, inner: &str) -> String {
    format!("<{action}Response xmlns=\"{XMLNS}\">{inner}</{action}Response>")
}

/// The XML with which EC2 refuses a request: its error code and message.
pub fn refusal(code: &str, words: &str) -> String {
    let error = tag("Error", &(tag("Code", code) + &tag("Message", &escaped(words))));
    tag("Response", &tag("Errors", &error))
}

/// Translates a request to EC2's API into a call of the local cloud. None if the local cloud has no such call.
pub fn call(
    (played, catalogue): (&SimMarket, &Catalogue),
    region: &str,
    asked: &Fields,
) -> Result<Option<CloudCall>, Refusal> {
    let machines = || {
        let named = (1..).map_while(|at| asked.get(&format!("InstanceId.{at}")));
        named.cloned().map(InstanceId).collect::<Vec<_>>()
    };
    let region = region.to_owned();
    Ok(Some(match asked.get("Action").map_or("", String::as_str) {
        "CreateFleet" => launch((played, catalogue), region, asked)?,
        "TerminateInstances" => CloudCall::Terminate {
            region,
            machines: machines(),
        },
        "StopInstances" => CloudCall::Stop {
            region,
            machines: machines(),
        },
        "StartInstances" => {
            let machine = machines().into_iter().next();
            let machine = machine.ok_or_else(|| missing("InstanceId.1"))?;
            CloudCall::Start { region, machine }
        }
        "DescribeInstances" => CloudCall::List {
            region,
            known: BTreeMap::new(),
        },
        _ => return Ok(None),
    }))
}

fn missing(field: &str) -> Refusal {
    let words = format!("The request must contain the parameter {field}");
    (StatusCode::BAD_REQUEST, "MissingParameter", words)
}

fn launch(
    (played, catalogue): (&SimMarket, &Catalogue),
    region: String,
    asked: &Fields,
) -> Result<CloudCall, Refusal> {
    let field = |name: &str| asked.get(name).ok_or_else(|| missing(name));
    let number = |name: &str| {
        let wrong = |_| {
            (
                StatusCode::BAD_REQUEST,
                "InvalidParameterValue",
                format!("{name} is not a number"),
            )
        };
        field(name)?.parse::<u64>().map_err(wrong)
    };
    let market = match field("TargetCapacitySpecification.DefaultTargetCapacityType")?.as_str() {
        "spot" => Market::Spot,
        _ => Market::OnDemand,
    };
    let mut choices = Vec::new();
    for at in 1.. {
        let of = |name: &str| asked.get(&format!("LaunchTemplateConfigs.1.Overrides.{at}.{name}"));
        let (Some(kind), Some(own)) = (of("InstanceType"), of("SubnetId")) else {
            break;
        };
        let known = played.on_demand.iter();
        let mut known = known.filter(|(pool, _)| pool.region == region && pool.instance_type == *kind);
        let (pool, price) = known
            .find(|(pool, _)| subnet(&pool.zone_id) == *own)
            .ok_or_else(|| {
                let words = format!("The subnet ID '{own}' does not exist, or has no {kind}");
                (StatusCode::BAD_REQUEST, "InvalidSubnetID.NotFound", words)
            })?;
        choices.push(Choice {
            zone_id: pool.zone_id.clone(),
            instance_type: kind.clone(),
            vcpus: catalogue.spec(kind).map_or(1, |facts| facts.vcpu),
            price: *price,
            bound: *price,
        });
    }
    let tags = (1..).map_while(|at| {
        let of = |name: &str| asked.get(&format!("TagSpecification.1.Tag.{at}.{name}"));
        Some((of("Key")?.as_str(), of("Value")?.as_str()))
    });
    let tags: BTreeMap<&str, &str> = tags.collect();
    let launch = tags.get(LAUNCH_TAG).and_then(|launch| launch.parse().ok());
    Ok(CloudCall::Launch {
        source: None,
        launch: LaunchId(launch.ok_or_else(|| missing("TagSpecification"))?),
        token: field("ClientToken")?.clone(),
        wanted: LaunchSpec {
            region,
            market,
            choices,
            count: number("TargetCapacitySpecification.TotalTargetCapacity")? as u32,
            template: 0,
            is_private: false,
        },
        labels: Default::default(),
        not_after: Time(u64::MAX),
    })
}

/// Writes the outcome of a call in the XML of EC2's API.
pub fn answer(asked: &Fields, outcome: &CloudOutcome) -> Result<String, Refusal> {
    let action = asked.get("Action").map_or("", String::as_str);
    let refused = |code, words: &str| Err((StatusCode::BAD_REQUEST, code, words.to_owned()));
    match outcome {
        CloudOutcome::Launched { started, lacked } => {
            let of = |zone: &str, kind: &str| {
                let of = tag("instanceType", kind) + &tag("subnetId", &subnet(zone));
                tag("launchTemplateAndOverrides", &tag("overrides", &of))
            };
            let instances = started.iter().map(|one| {
                let id = tag("instanceIds", &tag("item", &one.id.0));
                tag("item", &(of(&one.zone_id, &one.instance_type) + &id))
            });
            let errors = lacked.iter().map(|(zone, kind, lack)| {
                let code = match lack {
                    ClosureReason::Capacity | ClosureReason::TakenBack | ClosureReason::Refused => {
                        "InsufficientInstanceCapacity"
                    }
                    ClosureReason::Quota => "MaxSpotInstanceCountExceeded",
                    ClosureReason::Addresses => "InsufficientFreeAddressesInSubnet",
                };
                tag("item", &(of(zone, kind) + &tag("errorCode", code)))
            });
            let inner = tag("errorSet", &errors.collect::<String>())
                + &tag("fleetInstanceSet", &instances.collect::<String>());
            Ok(response(action, &inner))
        }
        CloudOutcome::Terminating | CloudOutcome::Accepted => Ok(response(action, &tag("instancesSet", ""))),
        CloudOutcome::Lacked => refused("InsufficientInstanceCapacity", "There is none now"),
        CloudOutcome::Refused { why } => refused("InvalidParameterValue", why),
        CloudOutcome::Retry { .. } => {
            let words = "Request limit exceeded.".to_owned();
            Err((StatusCode::SERVICE_UNAVAILABLE, "RequestLimitExceeded", words))
        }
        CloudOutcome::Failed { why } => Err((StatusCode::SERVICE_UNAVAILABLE, "Unavailable", why.clone())),
        CloudOutcome::Unknown => {
            let words = "An internal error has occurred".to_owned();
            Err((StatusCode::INTERNAL_SERVER_ERROR, "InternalError", words))
        }
        CloudOutcome::Listed(found) | CloudOutcome::PartlyListed(found) => {
            let cluster = asked.get("Filter.1.Value.1").map_or("", String::as_str);
            let all: Vec<String> = found.iter().map(|one| instance(cluster, one)).collect();
            Ok(response(action, &page(asked, "reservationSet", &all)))
        }
    }
}

/// The page of a list that the request asks for, with the token of the next page. `set` is the name of the list's XML
/// element.
fn page(asked: &Fields, set: &str, all: &[String]) -> String {
    let from = asked
        .get("NextToken")
        .and_then(|from| from.parse().ok())
        .unwrap_or(0);
    let until = all.len().min(from + PAGE);
    let lines = all.get(from..until).unwrap_or_default().concat();
    let next = if until < all.len() {
        until.to_string()
    } else {
        String::new()
    };
    tag(set, &lines) + &tag("nextToken", &next)
}

fn instance(cluster: &str, one: &ListedMachine) -> String {
    let (state, changed) = match (one.ended, one.stopped, one.running) {
        (Some((at, _)), ..) => ("terminated", Some(at)),
        (_, Some(at), _) => ("stopped", Some(at)),
        (.., Some(_)) => ("running", None),
        _ => ("pending", None),
    };
    let own = |key: &str, value: &str| tag("item", &(tag("key", key) + &tag("value", &escaped(value))));
    let tags = own(CLUSTER_TAG, cluster) + &own(LAUNCH_TAG, &one.launch.0.to_string());
    let mut all = tag("instanceId", &one.started.id.0)
        + &tag("instanceType", &one.started.instance_type)
        + &tag("instanceState", &tag("name", state))
        + &tag("placement", &tag("availabilityZoneId", &one.started.zone_id))
        + &tag("tagSet", &tags);
    if one.pool.market == Market::Spot {
        all += &tag("instanceLifecycle", "spot");
    }
    if let Some(at) = one.running {
        all += &tag("launchTime", &time_text(at));
    }
    if let Some(at) = changed {
        // EC2 writes the time of a change of state as `(2026-02-03 04:05:06 GMT)`.
        let at = time_text(at).replace('T', " ").replace('Z', " GMT");
        let _ = write!(all, "<reason>Changed ({at})</reason>");
    }
    if one.ended.is_some_and(|(_, taken)| taken) {
        all += &tag("stateReason", &tag("code", "Server.SpotInstanceTermination"));
    }
    tag("item", &tag("instancesSet", &tag("item", &all)))
}

/// Answers requests for zones and prices, and refuses all others.
pub fn describe((played, now): (&SimMarket, Time), region: &str, asked: &Fields) -> Result<String, Refusal> {
    let own = |pool: &&Pool| pool.region == region;
    match asked.get("Action").map_or("", String::as_str) {
        action @ "DescribeAvailabilityZones" => {
            let pools = played.spot.keys().chain(played.on_demand.keys());
            let mut zones: Vec<&String> = pools.filter(own).map(|pool| &pool.zone_id).collect();
            zones.sort_unstable();
            zones.dedup();
            let zone = |id: &&String| tag("item", &(tag("zoneName", id) + &tag("zoneId", id)));
            let zones: String = zones.iter().map(zone).collect();
            Ok(response(action, &tag("availabilityZoneInfo", &zones)))
        }
        action @ "DescribeSpotPriceHistory" => {
            let since = asked.get("StartTime").and_then(|at| parse_time(at).ok());
            let since = since.unwrap_or_default();
            let mut rows = Vec::new();
            for (pool, steps) in played.spot.iter().filter(|(pool, _)| own(pool)) {
                // Include the spot price that was already in force at `since`.
                let first = steps.partition_point(|step| step.at <= since).saturating_sub(1);
                let known = steps.iter().skip(first).take_while(|step| step.at <= now);
                rows.extend(known.map(|step| {
                    let usd = format!("{}.{:06}", step.price.0 / 1_000_000, step.price.0 % 1_000_000);
                    let row = tag("availabilityZoneId", &pool.zone_id)
                        + &tag("instanceType", &pool.instance_type)
                        + &tag("productDescription", "Linux/UNIX")
                        + &tag("spotPrice", &usd)
                        + &tag("timestamp", &time_text(step.at));
                    tag("item", &row)
                }));
            }
            Ok(response(action, &page(asked, "spotPriceHistorySet", &rows)))
        }
        action => {
            let words = format!("The action {action} is not valid for this web service.");
            Err((StatusCode::BAD_REQUEST, "InvalidAction", words))
        }
    }
}
