//! The Savings Plan for a running cluster: the advice, and the purchase.
//!
//! The cluster only says what it uses. `rebound-ec2` runs here, with this person's credentials, for all calls about plans.

use std::io;

use rebound_api::inventory::{Gap, Inventory, Kind};
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_console::output::{Out, Table, clean};
use rebound_core::types::MicroUsd;
use rebound_ec2::driver::{Setup, VERSION};
use rebound_ec2::plans::{Purchase, Quote, Receipt, Size};
use rebound_pricer::money::parse_usd;
use rebound_proto::v1;
use rebound_scheduler::drivers::cloud::ec2::Ec2;
use rebound_sim::commitments::savings_plan;
use serde::Serialize;

use super::week::Weeks;
use super::{CommitmentsArgs, round};

/// The smallest commitment that AWS sells, in millionths of USD an hour. Advice is a multiple of it.
const UNIT: u64 = 1_000;
/// The least share of the on-demand price that any plan leaves to pay: AWS's guide to Savings Plans says "up to 72 %" off.
const LEFT_MIN: f64 = 0.28;
/// Hours in a plan's term.
const YEAR_HOURS: f64 = 8_760.0;

#[derive(Serialize)]
struct PlanView {
    /// The mean on-demand spend that a plan could cover.
    on_demand_usd_an_hour: f64,
    discount_percent: f64,
    /// What the account's Savings Plans commit to; `None` if AWS could not be asked.
    owned_usd_an_hour: Option<f64>,
    /// The commitment to buy.
    usd_an_hour: f64,
    buy_nothing: bool,
    saves_usd_a_month: f64,
    regret_usd_a_month: Option<f64>,
    notes: Vec<String>,
    /// The id of the plan that this command has bought.
    bought: Option<String>,
}

/// Runs `rebound cost commitments` without files.
pub async fn run(ctx: &mut Context, args: &CommitmentsArgs) -> Result<Exit, Failure> {
    let client = ctx.client();
    let inventory: Inventory = serde_json::from_slice(&client.inventory("").await?)
        .map_err(|why| Failure::failed(format!("the inventory cannot be read: {why}")))?;
    // Without its machines the cluster would seem to use nothing.
    let hides_machines = |gap: &&Gap| {
        let is_all = gap.kind.is_none() && (gap.region.is_some() || inventory.regions.is_empty());
        gap.own && (is_all || gap.kind == Some(Kind::Machine))
    };
    if let Some(gap) = inventory.gaps.iter().find(hides_machines) {
        return Err(Failure::failed(format!(
            "there is no advice, since {}",
            gap.words
        )));
    }
    let policy = client.policy().await?.policy.unwrap_or_default();
    let profile = client.forecast().await?.quarters;
    let weeks = Weeks::of(&inventory, &policy, &profile, &client.costs(1).await?);
    if weeks.sizes.is_empty() {
        ctx.out.one(&advise(weeks, None, &policy, args).0, show)?;
        return Ok(Exit::Ok);
    }
    let setup = Setup {
        cluster: inventory.cluster.clone(),
        regions: Vec::new(),
        address: None,
        version: VERSION.to_owned(),
        log_filter: "off".to_owned(),
        log_json: false,
    };
    let aws = Ec2::start(setup).map_err(Failure::failed)?;
    let sizes: Vec<Size> = weeks.sizes.keys().cloned().collect();
    let quote = aws.quote(sizes.clone()).await;
    let quote = quote.and_then(|quote| checked(quote, &inventory, &sizes));
    let (mut view, amount) = advise(weeks, quote.as_ref().ok(), &policy, args);
    match (quote, args.cap.filter(|_| args.buy)) {
        (Err(why), None) => view.notes.push(format!(
            "The discount is assumed, and what the account owns is not subtracted: {why}"
        )),
        (Err(why), Some(_)) => return Err(nothing_bought(&why)),
        (Ok(quote), Some(cap)) if amount.0 > 0 => {
            confirm(&view, &quote, amount, cap)?;
            if aws.quote(sizes).await.map_err(|why| nothing_bought(&why))?.token != quote.token {
                return Err(nothing_bought(
                    "the account has got another plan meanwhile; run this again",
                ));
            }
            view.bought = Some(buy(&aws, quote, amount).await?);
        }
        (Ok(_), _) => {}
    }
    ctx.out.one(&view, show)?;
    Ok(Exit::Ok)
}

/// Refuses a quote that is not for this cluster.
fn checked(quote: Quote, inventory: &Inventory, sizes: &[Size]) -> Result<Quote, String> {
    if let Some(account) = inventory
        .account
        .as_ref()
        .filter(|account| **account != quote.account)
    {
        let theirs = &quote.account;
        return Err(format!(
            "your AWS credentials are for account {theirs}, and the cluster runs in {account}"
        ));
    }
    match sizes
        .iter()
        .find(|size| quote.rates.iter().all(|(rated, _)| rated != *size))
    {
        Some(Size {
            region,
            instance_type,
        }) => Err(format!("AWS names no rate for {instance_type} in {region}")),
        None => Ok(quote),
    }
}

fn owned(quote: &Quote) -> MicroUsd {
    MicroUsd(quote.owned.iter().map(|plan| plan.commitment.0).sum())
}

/// The advice, and its commitment an hour.
fn advise(
    weeks: Weeks,
    quote: Option<&Quote>,
    policy: &v1::Policy,
    args: &CommitmentsArgs,
) -> (PlanView, MicroUsd) {
    let Weeks {
        hours,
        sizes,
        mut notes,
    } = weeks;
    let mean = hours.iter().sum::<f64>() / hours.len() as f64;
    // The share of the on-demand price that is left to pay under the plan.
    let (mut left, mut paid_for) = (1.0 - args.savings_plan_percent / 100.0, 0.0);
    if let Some(quote) = quote {
        let rated = quote
            .rates
            .iter()
            .filter_map(|(size, rate)| Some((sizes.get(size)?, rate)));
        let under_plan: f64 = rated
            .map(|(used, rate)| used.mean * rate.dollars() / used.price)
            .sum();
        left = under_plan / sizes.values().map(|used| used.mean).sum::<f64>();
        for plan in &quote.owned {
            let usd = plan.commitment.dollars();
            // Other kinds of plan have deeper discounts, so each of their dollars covers more. Rather buy too little.
            paid_for += usd
                / if plan.offering == quote.offering {
                    left
                } else {
                    LEFT_MIN
                };
            notes.push(format!(
                "Plan {} is {}: ${usd} an hour until {}.",
                plan.id, plan.state, plan.until
            ));
        }
    }
    let reserved = quote.map_or(&[][..], |quote| &quote.reserved);
    for (size, used) in &sizes {
        let Size {
            region,
            instance_type,
        } = size;
        // A capacity reservation, which names a zone, has no discount.
        let is_for = |one: &&v1::Commitment| {
            one.region == *region && one.instance_type == *instance_type && one.zone_id.is_empty()
        };
        let declared: u32 = policy
            .commitments
            .iter()
            .filter(is_for)
            .map(|one| one.machines)
            .sum();
        let listed = reserved
            .iter()
            .filter(|(of, _)| of == size)
            .map(|(_, count)| count);
        let count = declared.max(listed.sum());
        paid_for += f64::from(count) * used.price;
        notes.extend(
            (count > 0).then(|| format!("Reserved and subtracted: {count} {instance_type} in {region}.")),
        );
    }
    for (size, count) in reserved.iter().filter(|(size, _)| !sizes.contains_key(size)) {
        let price = sizes
            .iter()
            .find_map(|(own, used)| Some(used.price * size_ratio(size, own)?));
        paid_for += f64::from(*count) * price.unwrap_or(0.0);
        let what = price.map_or(
            "of another family, and not subtracted",
            |_| "of another size, and subtracted",
        );
        notes.push(format!(
            "Reserved, {what}: {count} {} in {}.",
            size.instance_type, size.region
        ));
    }
    let uncovered: Vec<f64> = hours.iter().map(|usd| (usd - paid_for).max(0.0)).collect();
    let (discount, unit) = (100.0 * (1.0 - left), MicroUsd(UNIT).dollars());
    let advice = savings_plan(&uncovered, discount, unit, args.seed);
    // Less than a cent a month is no reason to owe money for a year.
    let units = if advice.saves < 0.01 {
        0.0
    } else {
        advice.units / unit
    };
    let amount = MicroUsd(units.round() as u64 * UNIT);
    let view = PlanView {
        on_demand_usd_an_hour: round(mean * 100.0) / 100.0,
        discount_percent: round(discount),
        owned_usd_an_hour: quote.map(|quote| owned(quote).dollars()),
        usd_an_hour: amount.dollars(),
        buy_nothing: amount.0 == 0,
        saves_usd_a_month: round(advice.saves),
        regret_usd_a_month: advice.regret.map(round),
        notes,
        bought: None,
    };
    (view, amount)
}

/// How many machines of the size `own` a reserved instance pays for. AWS applies it to all sizes of its family in its region.
fn size_ratio(reserved: &Size, own: &Size) -> Option<f64> {
    let units = |size: &str| {
        let small = ["nano", "micro", "small", "medium", "large", "xlarge"];
        match small.iter().position(|one| *one == size) {
            Some(at) => Some(f64::from(1 << at)),
            None => Some(32.0 * size.strip_suffix("xlarge")?.parse::<f64>().ok()?),
        }
    };
    let (family, size) = reserved.instance_type.split_once('.')?;
    let (own_family, own_size) = own.instance_type.split_once('.')?;
    let is_kin = reserved.region == own.region && family == own_family;
    is_kin.then_some(units(size)? / units(own_size)?)
}

fn nothing_bought(why: &str) -> Failure {
    Failure::failed(format!("nothing was bought: {why}"))
}

/// Succeeds if a person with credentials of her own has typed an amount that the cap allows.
fn confirm(view: &PlanView, quote: &Quote, amount: MicroUsd, cap: MicroUsd) -> Result<(), Failure> {
    if quote.is_of_machine() {
        let why = format!(
            "{} is a machine's role; buy with your own AWS credentials",
            quote.caller
        );
        return Err(nothing_bought(&why));
    }
    let (usd, total) = (amount.dollars(), MicroUsd(amount.0 + owned(quote).0));
    if total > cap {
        let (total, cap) = (total.dollars(), cap.dollars());
        let why = format!(
            "with ${usd:.3} more, the plans would commit to ${total} an hour, above the cap of ${cap}"
        );
        return Err(nothing_bought(&why).at("--cap"));
    }
    for note in &view.notes {
        eprintln!("{}", clean(note));
    }
    eprintln!(
        "{} buys a Compute Savings Plan of ${usd:.3} an hour. It should save ${:.2} a month.\n\
         Account {} then owes ${:.2} within a year, whether it uses the plan or not.",
        clean(&quote.caller),
        view.saves_usd_a_month,
        clean(&quote.account),
        usd * YEAR_HOURS,
    );
    eprint!("To buy it, type the amount an hour: $");
    let mut typed = String::new();
    io::stdin()
        .read_line(&mut typed)
        .map_err(|why| nothing_bought(&why.to_string()))?;
    if parse_usd(typed.trim().trim_start_matches('$')) != Ok(amount) {
        return Err(nothing_bought(&format!("what was typed is not {usd:.3}")));
    }
    Ok(())
}

async fn buy(aws: &Ec2, quote: Quote, amount: MicroUsd) -> Result<String, Failure> {
    let purchase = Purchase {
        offering: quote.offering,
        commitment: format!("{:.3}", amount.dollars()),
        token: quote.token,
    };
    match aws.purchase(purchase).await {
        Receipt::Bought(id) => Ok(id),
        Receipt::Refused(why) => Err(nothing_bought(&format!("AWS refused: {why}"))),
        Receipt::Unknown(why) => Err(Failure {
            exit: Exit::NoLeader,
            kind: "unknown",
            message: format!("the plan may have been bought: {why}. Run this again; it does not buy twice"),
            field: None,
        }),
    }
}

fn show(out: &mut Out, view: &PlanView) -> io::Result<()> {
    let hourly = |usd: f64| format!("${usd:.4} an hour");
    let mut facts = Table::facts();
    facts.row(["on demand", &hourly(view.on_demand_usd_an_hour)]);
    facts.row(["discount", &format!("{:.1} %", view.discount_percent)]);
    facts.row([
        "plans owned",
        &view
            .owned_usd_an_hour
            .map_or_else(|| "unknown".to_owned(), hourly),
    ]);
    out.table(&mut facts)?;
    view.notes.iter().try_for_each(|note| out.line(&clean(note)))?;
    let plan = format!(
        "a Compute Savings Plan of ${:.3} an hour for a year. It saves ${:.2} a month",
        view.usd_an_hour, view.saves_usd_a_month
    );
    out.line(&match &view.bought {
        Some(id) => format!("Bought {plan}. Its id is {}.", clean(id)),
        None if view.buy_nothing => "Buy nothing: no further plan would save more than it costs.".to_owned(),
        None => format!("Buy {plan}. --buy with --cap does that."),
    })
}
