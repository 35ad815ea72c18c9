//! `rebound-pricer list`: saves on-demand prices from AWS's price list in a dated file.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use aws_sdk_pricing::Client;
use aws_sdk_pricing::types::{Filter, FilterType};
use clap::Args;
use rebound_aws::chain;
use rebound_console::exit::Failure;
use rebound_core::types::MicroUsd;
use rebound_pricer::file::name;
use rebound_pricer::money::parse_usd;
use serde::Serialize;
use serde_json::Value;

use crate::aws_args::{AwsArgs, runtime};
use crate::output::Out;
use crate::prices;

/// Region whose endpoint is queried; the price list is the same everywhere.
const ENDPOINT_REGION: &str = "us-east-1";
/// Filters for the plain on-demand price. They exclude other operating systems, licences, dedicated hardware, and
/// reserved but unused capacity.
const PLAIN: [(&str, &str); 4] = [
    ("operatingSystem", "Linux"),
    ("preInstalledSw", "NA"),
    ("tenancy", "Shared"),
    ("capacitystatus", "Used"),
];

/// Options of `list`.
#[derive(Debug, Args)]
pub struct ListArgs {
    #[command(flatten)]
    aws: AwsArgs,
}

#[derive(Serialize)]
struct Row {
    region: String,
    file: String,
    types: usize,
}

/// Runs `rebound-pricer list`.
///
/// # Errors
///
/// If a region's prices are missing or unreadable (no file is written then), or if the file cannot be written.
pub fn run(args: &ListArgs, out: &mut Out) -> Result<(), Failure> {
    let runtime = runtime()?;
    let path = args.aws.today("on-demand");
    let client = runtime.block_on(args.aws.access().load_with_retries(ENDPOINT_REGION));
    let client = Client::new(&client);
    let (mut rows, mut text) = (Vec::new(), "instance_type,region,usd_per_hour\n".to_owned());
    for region in &args.aws.regions {
        let listed = runtime.block_on(listed(&client, region));
        let listed = listed.map_err(|why| Failure::failed(format!("{region}: {why}")))?;
        for (kind, price) in &listed {
            let _ = writeln!(text, "{kind},{region},{}", price.price_text());
        }
        rows.push(Row {
            region: region.clone(),
            file: name(&path),
            types: listed.len(),
        });
    }
    prices::replace(&path, &text)?;
    out.many(&rows, &["REGION", "FILE", "TYPES"], |row| {
        vec![row.region.clone(), row.file.clone(), row.types.to_string()]
    })?;
    Ok(())
}

async fn listed(client: &Client, region: &str) -> Result<BTreeMap<String, MicroUsd>, String> {
    let mut asked = client.get_products().service_code("AmazonEC2");
    for (field, value) in PLAIN.into_iter().chain([("regionCode", region)]) {
        let filter = Filter::builder().r#type(FilterType::TermMatch).field(field);
        asked = asked.filters(filter.value(value).build().map_err(|error| chain(&error))?);
    }
    let mut pages = asked.into_paginator().send();
    let mut all = BTreeMap::new();
    while let Some(page) = pages.next().await {
        for product in page.map_err(|error| chain(&error))?.price_list() {
            let product = serde_json::from_str(product)
                .map_err(|error| format!("AWS's answer has a price that cannot be read: {error}"))?;
            if let Some((kind, price)) = price(&product)? {
                all.insert(kind, price);
            }
        }
    }
    if all.is_empty() {
        Err("no prices found for this region: write a region as eu-west-1".to_owned())
    } else {
        Ok(all)
    }
}

/// Instance type and price of a product; `None` if it is not a machine with an hourly price above 0.
fn price(product: &Value) -> Result<Option<(String, MicroUsd)>, String> {
    let kind = product["product"]["attributes"]["instanceType"].as_str();
    let terms = product["terms"]["OnDemand"].as_object().into_iter().flatten();
    let parts = terms.filter_map(|(_, term)| term["priceDimensions"].as_object());
    let mut parts = parts.flatten().map(|(_, part)| part);
    let hourly = parts.find(|part| part["unit"] == "Hrs");
    let dollars = hourly.and_then(|part| part["pricePerUnit"]["USD"].as_str());
    let (Some(kind), Some(dollars)) = (kind, dollars) else {
        return Ok(None);
    };
    match parse_usd(dollars) {
        Ok(price) => Ok(Some((kind.to_owned(), price))),
        // A product with a price of 0 is billed as part of another product: leave it out.
        Err(_) if dollars.bytes().all(|byte| matches!(byte, b'0' | b'.')) => Ok(None),
        Err(why) => Err(format!("{kind}: {why}")),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn product(unit: &str, dollars: &str) -> Value {
        let part = json!({"unit": unit, "pricePerUnit": {"USD": dollars}});
        let terms = json!({"A.B": {"priceDimensions": {"A.B.C": part}}});
        json!({"product": {"attributes": {"instanceType": "c5.large"}}, "terms": {"OnDemand": terms}})
    }

    #[test]
    fn a_price_is_by_the_hour_and_more_than_nothing() {
        let read = |unit, dollars| price(&product(unit, dollars));
        let large = ("c5.large".to_owned(), MicroUsd(96_000));
        assert_eq!(read("Hrs", "0.0960000000"), Ok(Some(large)));
        assert_eq!(read("Hrs", "0.0000000000"), Ok(None));
        assert_eq!(read("GB-Mo", "0.1000000000"), Ok(None));
        assert_eq!(price(&json!({})), Ok(None));
        assert!(read("Hrs", "-1").is_err());
    }
}
