//! `rebound cloud`: checks what an AWS account lacks before servers can buy machines in it.

use std::path::PathBuf;
use std::time::Duration;

use clap::Subcommand;
use rebound_client::Client;
use rebound_console::context::Context;
use rebound_console::exit::{Exit, Failure};
use rebound_console::login::Login;
use rebound_console::output::{Align, Table};
use rebound_core::policy::BuyingPolicy;
use rebound_ec2::driver::{Finding, Joining, Needs, Setup, VERSION};
use rebound_ec2::identity::Certificates;
use rebound_pricer::eligible::Limits;
use rebound_proto::v1;
use rebound_scheduler::Config;
use rebound_scheduler::config::{Driver, TlsMode};
use rebound_scheduler::doors::queues;
use rebound_scheduler::drivers::cloud::ec2::Ec2;
use rebound_scheduler::drivers::store::Store;
use rebound_scheduler::tasks::market;
use serde::Serialize;

/// Timeout of each call to the cluster. The calls fetch the policy in force, and the data that new machines need to
/// join.
const POLICY_TIMEOUT: Duration = Duration::from_secs(3);

/// The subcommands of `rebound cloud`.
#[derive(Debug, Subcommand)]
pub enum CloudCommand {
    /// Check that each region has what launches need, and that the queues can be reached. Buys nothing; uses this
    /// machine's AWS credentials
    Check {
        /// A server's configuration file
        #[arg(value_name = "FILE")]
        config: PathBuf,
        /// Check only this region
        #[arg(long, value_name = "NAME")]
        region: Option<String>,
        /// The cluster's id, as `rebound operator status` shows it; by default the file's `machines_of`, or else the id
        /// in the server's data directory. If there is none yet, the id is derived from the members
        #[arg(long, value_name = "ID")]
        cluster: Option<String>,
    },
}

#[derive(Serialize)]
struct FindingView {
    region: String,
    of: String,
    good: bool,
    says: String,
}

/// What a cluster with this configuration needs in its AWS account. The number of vCPUs needed is the vCPU cap of the
/// policy in force. If no server reports a cap, the default policy's cap is used.
async fn needs(config: &Config, limits: &Limits, login: Login) -> Needs {
    let members = config.members.iter().map(|member| member.client.clone());
    let servers: Vec<String> = members.chain([config.listen.client.clone()]).collect();
    let client = Client::secure(servers, POLICY_TIMEOUT, login.security, login.token);
    let status = client.scale_status().await;
    let joining = match config.tls.mode {
        TlsMode::Off => None,
        _ => {
            // Ask the servers what the EC2 user data of new machines must contain. With `ec2` set, `add_token` creates
            // no secret.
            let ask = v1::AddTokenRequest {
                ec2: true,
                ..v1::AddTokenRequest::default()
            };
            client.add_token(ask).await.ok()
        }
    };
    let joining = joining.map(|invitation| Joining {
        fingerprint: invitation.fingerprint,
        servers: invitation.servers,
        knows_machines: config.cloud.identity.is_some(),
    });
    let caps = status.ok().and_then(|status| status.policy?.caps);
    Needs {
        pools: config.market.pools.clone(),
        nat: config.market.nat,
        vcpus: caps.map_or(BuyingPolicy::default().caps.vcpus, |caps| caps.vcpus),
        burstable: limits.burstable == Some(true),
        joining,
    }
}

/// Checks how new machines will authenticate to the cluster. The check makes no call to AWS, so it reports the same
/// findings for each region.
fn identity(config: &Config, region: Option<&str>, is_asked: bool) -> Vec<Finding> {
    if config.tls.mode == TlsMode::Off {
        return Vec::new();
    }
    let machines = match &config.cloud.identity {
        None => Ok("cloud.identity names no file, so machines need an invitation with a secret".to_owned()),
        Some(path) => std::fs::read(path)
            .map_err(|error| error.to_string())
            .and_then(|text| Certificates::parse(&text))
            .map(|_| "the file in cloud.identity has Amazon's certificates".to_owned())
            .map_err(|why| format!("cloud.identity: {}: {why}", path.display())),
    };
    let mut said = vec![("proof of who a machine is", machines)];
    if !is_asked {
        let why = "not checked: no server has answered; name the credentials of an admin with --credentials";
        said.push(("invitation", Ok(why.to_owned())));
    }
    let regions = config.cloud.region.iter().map(|one| &one.name);
    let regions = regions.filter(|name| region.is_none_or(|only| only == *name));
    let of = |name: &String| {
        let finding = |(of, says): &(&str, Result<String, String>)| Finding {
            region: name.clone(),
            of: (*of).to_owned(),
            says: says.clone(),
        };
        said.iter().map(finding).collect::<Vec<_>>()
    };
    regions.flat_map(of).collect()
}

/// Runs a `rebound cloud` command.
pub async fn run(ctx: &mut Context, command: CloudCommand) -> Result<Exit, Failure> {
    let CloudCommand::Check {
        config,
        region,
        cluster,
    } = command;
    let config = Config::load(&config).map_err(|error| Failure::usage(error.to_string()))?;
    let cloud = &config.cloud;
    if cloud.driver != Driver::Ec2 {
        return Err(
            Failure::usage("is not \"ec2\": there is no account to check".to_owned()).at("cloud.driver"),
        );
    }
    if let Some(region) = &region
        && !cloud.region.iter().any(|one| one.name == *region)
    {
        return Err(
            Failure::usage(format!("{region} is in no [[cloud.region]] of this file")).at("--region"),
        );
    }
    let tag = cluster.or_else(|| cloud.machines_of.clone());
    // Prefer the cluster id stored in the data directory. The id derived from the configured members is only a guess:
    // it is wrong for a cluster that began with one server or was restored from a backup.
    let begun = || Store::identity_in(&config.data_dir).ok()?.map(|own| own.cluster);
    let cluster = tag.or_else(begun).unwrap_or_else(|| config.cluster_id().0);
    let setup = Setup {
        cluster,
        regions: cloud.region.clone(),
        address: cloud.socket(),
        version: VERSION.to_owned(),
        log_filter: "off".to_owned(),
        log_json: false,
    };
    let files = market::load(&config.market);
    let files = files.map_err(|error| Failure::usage(error.to_string()).at("market"))?;
    let needs = needs(&config, &files.limits, ctx.settings.login.clone()).await;
    let is_asked = needs.joining.is_some();
    let ec2 = Ec2::start(setup).map_err(Failure::failed)?;
    let found = ec2.check(region.as_deref(), needs);
    let mut found = found.await.map_err(Failure::failed)?;
    found.extend(identity(&config, region.as_deref(), is_asked));
    found.extend(market::check(&cloud.region, region.as_deref(), &files.on_demand));
    found.extend(queues::check(&config, region.as_deref()).await);
    let view = |finding: Finding| FindingView {
        region: finding.region,
        of: finding.of,
        good: finding.says.is_ok(),
        says: finding.says.unwrap_or_else(|missing| missing),
    };
    let views: Vec<FindingView> = found.into_iter().map(view).collect();
    ctx.out.many(&views, |out, views| {
        let mut table = Table::new(&[
            ("REGION", Align::Left),
            ("WHAT", Align::Left),
            ("", Align::Left),
            ("", Align::Left),
        ]);
        for view in views {
            let good = if view.good { "ok" } else { "MISSING" };
            table.row([&view.region, &view.of, good, &view.says]);
        }
        out.table(&mut table)
    })?;
    Ok(if views.iter().all(|view| view.good) {
        Exit::Ok
    } else {
        Exit::Failed
    })
}
