//! Finds and buys Savings Plans, with the credentials in this program's environment. See [`rebound_ec2::plans`].

use std::collections::BTreeSet;
use std::time::Duration;

use aws_sdk_savingsplans::Client;
use aws_sdk_savingsplans::types::{
    CurrencyCode, SavingsPlan, SavingsPlanOfferingRateFilterElement, SavingsPlanPaymentOption,
    SavingsPlanProductType, SavingsPlanRateFilterAttribute, SavingsPlanState, SavingsPlanType,
};
use rebound_aws::Access;
use rebound_core::types::MicroUsd;
use rebound_ec2::CLUSTER_TAG;
use rebound_ec2::plans::{OwnedPlan, Purchase, Quote, Receipt, Size};
use rebound_pricer::money::parse_usd;

use crate::errors::ErrorClass;
use crate::inventory::{filter, text, why};
use crate::{Ec2, RequestFailure};

/// The region of the one endpoint for Savings Plans.
const REGION: &str = "us-east-1";
/// The term of a plan, in seconds.
const YEAR: i64 = 365 * 86_400;
/// Most pages of one list.
const PAGES_MAX: usize = 100;
/// How often an order is sent while its outcome is unknown, and the pause between two tries.
const TRIES: (usize, Duration) = (3, Duration::from_secs(1));

/// Collects a field of all pages of a request, or returns from the function with the error. This SDK has no paginators.
macro_rules! all_pages {
    ($request:expr, $field:ident) => {{
        let (request, mut all, mut next, mut pages) = ($request, Vec::new(), None, 0);
        loop {
            let page = request.clone().set_next_token(next).send().await.map_err(why)?;
            all.extend(page.$field.into_iter().flatten());
            (next, pages) = (page.next_token.filter(|next| !next.is_empty()), pages + 1);
            match next {
                None => break all,
                Some(_) if pages == PAGES_MAX => return Err(format!("a list has over {PAGES_MAX} pages")),
                Some(_) => {}
            }
        }
    }};
}

/// What the caller's account owns and can buy for these sizes.
///
/// # Errors
///
/// Why a request failed.
pub async fn quote(sizes: &[Size]) -> Result<Quote, String> {
    let config = Access::default().load_with_retries(REGION).await;
    let who = aws_sdk_sts::Client::new(&config).get_caller_identity();
    let who = who.send().await.map_err(why)?;
    let client = Client::new(&config);
    let plans = all_pages!(client.describe_savings_plans(), savings_plans);
    let newest = plans
        .iter()
        .max_by_key(|plan| (plan.start(), plan.savings_plan_id()));
    let newest = newest.and_then(SavingsPlan::savings_plan_id).unwrap_or("first");
    let mut quote = Quote {
        account: text(who.account()),
        caller: text(who.arn()),
        offering: offering(&client).await?,
        token: format!("rebound-{}-{newest}", plans.len()),
        ..Quote::default()
    };
    for plan in plans.iter().filter(|plan| covers(plan, sizes)) {
        let id = text(plan.savings_plan_id());
        if plan.currency() != Some(&CurrencyCode::Usd) {
            return Err(format!("plan {id} is not in USD"));
        }
        quote.owned.push(OwnedPlan {
            commitment: parse_usd(&text(plan.commitment())).map_err(|why| format!("plan {id}: {why}"))?,
            state: text(plan.state().map(SavingsPlanState::as_str)),
            until: text(plan.end()),
            offering: text(plan.offering_id()),
            id,
        });
    }
    for size in sizes {
        let rate = rate(&client, &quote.offering, size).await?;
        quote.rates.extend(rate.map(|rate| (size.clone(), rate)));
    }
    let regions: BTreeSet<&str> = sizes.iter().map(|size| size.region.as_str()).collect();
    for region in regions {
        quote.reserved.extend(reserved(region).await?);
    }
    Ok(quote)
}

/// True if a plan is or will be in force, and is for one of the sizes. A state that this build does not know counts.
fn covers(plan: &SavingsPlan, sizes: &[Size]) -> bool {
    use SavingsPlanState::{PaymentFailed, QueuedDeleted, Retired, Returned};
    let is_for = |size: &Size| {
        plan.region() == Some(&size.region)
            && plan.ec2_instance_family() == size.instance_type.split('.').next()
    };
    let is_over = matches!(
        plan.state(),
        Some(PaymentFailed | QueuedDeleted | Retired | Returned)
    );
    !is_over
        && match plan.savings_plan_type() {
            Some(SavingsPlanType::Compute) => true,
            Some(SavingsPlanType::Ec2Instance) => sizes.iter().any(is_for),
            _ => false,
        }
}

async fn offering(client: &Client) -> Result<String, String> {
    let request = client
        .describe_savings_plans_offerings()
        .plan_types(SavingsPlanType::Compute)
        .payment_options(SavingsPlanPaymentOption::NoUpfront)
        .durations(YEAR)
        .currencies(CurrencyCode::Usd);
    match &all_pages!(request, search_results)[..] {
        [one] => Ok(text(one.offering_id())),
        all => Err(format!(
            "AWS offers {} Compute Savings Plans for a year without upfront payment, not one",
            all.len()
        )),
    }
}

/// What an hour of Linux on shared hardware costs under a plan.
async fn rate(client: &Client, offering: &str, size: &Size) -> Result<Option<MicroUsd>, String> {
    use SavingsPlanRateFilterAttribute::{InstanceType, ProductDescription, Region, Tenancy};
    let is = |name, value: &str| {
        let filter = SavingsPlanOfferingRateFilterElement::builder();
        filter.name(name).values(value).build()
    };
    let request = client
        .describe_savings_plans_offering_rates()
        .savings_plan_offering_ids(offering)
        .products(SavingsPlanProductType::Ec2)
        .filters(is(Region, &size.region))
        .filters(is(InstanceType, &size.instance_type))
        .filters(is(ProductDescription, "Linux/UNIX"))
        .filters(is(Tenancy, "shared"));
    let rates = all_pages!(request, search_results);
    // The others are for unused capacity reservations.
    let running = rates
        .iter()
        .find(|one| text(one.usage_type()).contains("BoxUsage"));
    running.map(|one| parse_usd(&text(one.rate()))).transpose()
}

async fn reserved(region: &str) -> Result<Vec<(Size, u32)>, String> {
    let client = aws_sdk_ec2::Client::new(&Access::default().load_with_retries(region).await);
    let states = ["active", "payment-pending", "queued"].map(str::to_owned);
    let request = client
        .describe_reserved_instances()
        .filters(filter("state", states.into()));
    let mut all = Vec::new();
    for one in request.send().await.map_err(why)?.reserved_instances() {
        let size = Size {
            region: region.to_owned(),
            instance_type: text(one.instance_type().map(|kind| kind.as_str())),
        };
        all.push((size, one.instance_count().unwrap_or(0).unsigned_abs()));
    }
    Ok(all)
}

impl Ec2 {
    /// Buys a plan. An order without an answer is sent again with the same token, so it buys one plan at most.
    pub async fn purchase(&self, purchase: &Purchase) -> Receipt {
        let order = Client::new(&Access::default().load(REGION).await)
            .create_savings_plan()
            .savings_plan_offering_id(&purchase.offering)
            .commitment(&purchase.commitment)
            .client_token(&purchase.token)
            .tags(CLUSTER_TAG, &self.cluster);
        let mut last = String::new();
        for tried in 0..TRIES.0 {
            if tried > 0 {
                tokio::time::sleep(TRIES.1).await;
            }
            let sent = order
                .clone()
                .send()
                .await
                .map_err(|error| RequestFailure::of(&error));
            last = match sent.map(|answer| answer.savings_plan_id) {
                Ok(Some(id)) => return Receipt::Bought(id),
                Ok(None) => "the answer names no plan".to_owned(),
                // The refusal of a later try says nothing about the first.
                Err(failed) if tried == 0 && failed.meaning != ErrorClass::Unknown => {
                    return Receipt::Refused(failed.why);
                }
                Err(failed) => failed.why,
            };
        }
        Receipt::Unknown(last)
    }
}
