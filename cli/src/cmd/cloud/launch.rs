//! `rebound cloud check --launch`: gives the cluster one photo, and watches it buy a machine that reads the photo. So
//! the proof takes the path of all later photos, with the servers' own rights and under the policy's caps.

use std::collections::BTreeMap;
use std::time::Duration;

use rebound_client::{Client, ClientError, random_key};
use rebound_console::context::Context;
use rebound_console::exit::Failure;
use rebound_proto::v1;
use rebound_scheduler::drivers::cloud::ec2::Ec2;
use tokio::time::Instant;

use super::cluster::Says;

/// Pause between two looks at the job and the machines.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Pause between two looks at the consoles.
const CONSOLE_INTERVAL: Duration = Duration::from_secs(15);
/// How many lines of a console are printed.
const CONSOLE_LINES: usize = 60;
/// The workers' user data writes this when it gives up.
const BOOT_FAILED: &str = "rebound: the boot has failed";

/// What to try.
pub struct TestLaunch<'a> {
    pub photo: &'a str,
    pub recogniser: &'a str,
    /// The region in which the cluster should buy.
    pub region: &'a str,
    /// True if a machine of another region proves nothing. The cluster takes one if that region has none.
    pub only_there: bool,
    pub within: Duration,
}

/// The machines that were bought since the job began, or that work on it, by id.
type Watched = BTreeMap<String, WatchedMachine>;

struct WatchedMachine {
    last: v1::Machine,
    /// Kept from look to look, since EC2 drops the console of an ended machine.
    console: Says,
}

/// Runs the test launch. If it fails, prints the consoles of its machines on stderr.
pub async fn prove(
    ctx: &mut Context,
    client: &Client,
    ec2: &Ec2,
    test: &TestLaunch<'_>,
) -> Result<Says, Failure> {
    let spec = v1::JobSpec {
        name: "cloud-check".to_owned(),
        recogniser: test.recogniser.to_owned(),
        region: test.region.to_owned(),
        max_attempts: 1,
        // If this command is interrupted, the cluster stops buying for the photo by itself.
        deadline: Some(v1::job_spec::Deadline::DeadlineInUs(
            test.within.as_micros() as u64
        )),
        drop_late: true,
        ..v1::JobSpec::default()
    };
    let request = v1::OpenRequest {
        idempotency_key: random_key().into(),
        spec: Some(spec),
        photos: vec![v1::Photo {
            uri: test.photo.to_owned(),
            row: String::new(),
        }],
        close: true,
        ..v1::OpenRequest::default()
    };
    let job = client.open(request).await?.job;
    ctx.out
        .note(&format!("Job {job} has the photo. Waiting for a machine."));
    let mut watched = Watched::new();
    let says = watch(ctx, client, ec2, job, test, &mut watched).await;
    if !matches!(says, Ok(Ok(_))) {
        read_consoles(ec2, &mut watched).await;
        for (id, machine) in &watched {
            ctx.out.note(&match &machine.console {
                Ok(text) => format!("The end of the console of {id}:\n{}", last_lines(text)),
                Err(why) => format!("The console of {id} cannot be read: {why}"),
            });
        }
        if let Err(error) = client.cancel(job).await {
            ctx.out.note(&format!("Job {job} is not cancelled: {error}"));
        }
    }
    Ok(says?)
}

async fn watch(
    ctx: &mut Context,
    client: &Client,
    ec2: &Ec2,
    job: u64,
    test: &TestLaunch<'_>,
    watched: &mut Watched,
) -> Result<Says, ClientError> {
    let began = Instant::now();
    let mut consoles_due = began + CONSOLE_INTERVAL;
    loop {
        let (now, status) = (client.get(job).await?, client.scale_status().await?);
        for machine in &status.machines {
            let before = watched.remove(&machine.id);
            if before.as_ref().is_none_or(|one| one.last.state != machine.state)
                && machine.wanted_us >= now.opened_us
            {
                ctx.out.note(&format!("{} is {}.", name(machine), machine.state));
            }
            if machine.wanted_us >= now.opened_us || machine.joined_us == 0 {
                let console = before.map_or_else(|| Err("EC2 has none yet".to_owned()), |one| one.console);
                let last = machine.clone();
                watched.insert(machine.id.clone(), WatchedMachine { last, console });
            }
        }
        let result = client.results(job, 0, 1).await?.results.pop();
        if let Some(result) = result.filter(|result| result.cause() != v1::Cause::Dropped) {
            let known = status
                .machines
                .iter()
                .chain(watched.values().map(|one| &one.last));
            return Ok(verdict(test, &result, known, began.elapsed()));
        }
        if Instant::now() >= consoles_due {
            read_consoles(ec2, watched).await;
            consoles_due = Instant::now() + CONSOLE_INTERVAL;
        }
        let has_failed =
            |one: &&WatchedMachine| one.console.as_ref().is_ok_and(|text| text.contains(BOOT_FAILED));
        if let Some(failed) = watched.values().find(has_failed) {
            return Ok(Err(format!(
                "{} was bought, but its user data failed",
                name(&failed.last)
            )));
        }
        let has_ended = matches!(now.state(), v1::JobState::Cancelled) || now.dropped > 0;
        if has_ended || began.elapsed() >= test.within || !status.brake.is_empty() {
            return Ok(Err(obstacle(&now, &status, watched)));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// What a photo's result proves.
fn verdict<'a>(
    test: &TestLaunch<'_>,
    result: &v1::TaskResult,
    mut machines: impl Iterator<Item = &'a v1::Machine>,
    took: Duration,
) -> Says {
    let machine = machines.find(|machine| machine.worker == result.worker);
    let is_there = |machine: &v1::Machine| {
        machine
            .pool
            .as_ref()
            .is_some_and(|pool| pool.region == test.region)
    };
    match (result.outcome(), machine) {
        (v1::Outcome::Succeeded, Some(machine)) if test.only_there && !is_there(machine) => Err(format!(
            "not proven: {} read the photo, and is not in {}",
            name(machine),
            test.region
        )),
        (v1::Outcome::Succeeded, Some(machine)) => Ok(format!(
            "{} was bought by the cluster, joined, and read the photo after {} s",
            name(machine),
            took.as_secs()
        )),
        (v1::Outcome::Succeeded, None) => Err(format!(
            "not proven: the cluster did not buy worker {0}, which read the photo; run `rebound worker drain {0}` first",
            result.worker
        )),
        _ => Err(format!(
            "a worker joined, but the photo failed: {}",
            String::from_utf8_lossy(&result.output)
        )),
    }
}

/// How far a photo got that has no result.
fn obstacle(job: &v1::Job, status: &v1::ScaleStatusReply, watched: &Watched) -> String {
    let newest = watched
        .values()
        .map(|one| &one.last)
        .max_by_key(|one| one.wanted_us);
    let reached = match newest {
        Some(machine) if machine.joined_us == 0 => {
            format!("{} was bought, but has not joined", name(machine))
        }
        Some(machine) => format!("{} has joined, but has not read the photo", name(machine)),
        None => "no machine was bought".to_owned(),
    };
    let launch = status
        .launches
        .first()
        .filter(|launch| launch.at_us >= job.opened_us);
    let of_launch = launch
        .filter(|launch| launch.got == 0)
        .into_iter()
        .flat_map(|launch| launch.hindered.iter().chain([&launch.outcome]));
    let widest = status
        .avoided
        .first()
        .filter(|avoided| !status.short.contains(&avoided.why));
    let avoided = widest.map(|avoided| format!("{} is avoided: {}", avoided.part, avoided.why));
    let reasons = of_launch
        .chain(&avoided)
        .chain([&status.brake, &status.short, &job.waiting_for]);
    let all: Vec<&str> = [&reached]
        .into_iter()
        .chain(reasons)
        .map(String::as_str)
        .filter(|why| !why.is_empty())
        .collect();
    all.join("; ")
}

async fn read_consoles(ec2: &Ec2, watched: &mut Watched) {
    for (id, machine) in watched {
        let region = machine.last.pool.as_ref().map_or("", |pool| &pool.region);
        match ec2.console(region, id).await {
            Ok(text) if text.trim().is_empty() => {}
            Err(_) if machine.console.is_ok() => {}
            read => machine.console = read,
        }
    }
}

/// A machine with its type and zone.
fn name(machine: &v1::Machine) -> String {
    match &machine.pool {
        Some(pool) => format!("{} ({} in {})", machine.id, pool.instance_type, pool.zone_id),
        None => machine.id.clone(),
    }
}

/// The end of a console, without the control characters that would steer the reader's terminal.
fn last_lines(console: &str) -> String {
    let lines: Vec<&str> = console.lines().collect();
    let last = lines[lines.len().saturating_sub(CONSOLE_LINES)..].iter();
    let plain: Vec<String> = last.map(|line| line.replace(char::is_control, "")).collect();
    plain.join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_machine_of_another_region_proves_nothing_of_the_one_that_was_named() {
        let mut result = v1::TaskResult::default();
        result.set_outcome(v1::Outcome::Succeeded);
        let machine = v1::Machine {
            pool: Some(v1::Pool {
                region: "eu-west-1".into(),
                ..v1::Pool::default()
            }),
            ..v1::Machine::default()
        };
        let passes = |(region, only_there)| {
            let test = TestLaunch {
                photo: "",
                recogniser: "",
                region,
                only_there,
                within: Duration::ZERO,
            };
            verdict(&test, &result, [&machine].into_iter(), Duration::ZERO).is_ok()
        };
        let asked = [("eu-west-1", true), ("us-east-1", false), ("us-east-1", true)];
        assert_eq!(asked.map(passes), [true, true, false]);
    }
}
