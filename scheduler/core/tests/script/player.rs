//! Runs a script on a [`Stage`].

use std::error::Error;

use goldenscript::Context;
use rebound_core::command::{Deadline, Open, SetQuota, Spec};
use rebound_core::limits::TICK;
use rebound_core::query::{
    GetAccess, GetJob, GetSettings, GetTask, JobFilter, ListEnvironments, ListJobs, ListMembers, ListWorkers,
};
use rebound_core::records::Photos;
use rebound_core::replica::Request;
use rebound_core::state::Founder;
use rebound_core::state::Setting;
use rebound_core::types::*;

use super::Command;
use super::values::ServerName;
use crate::stage::{Stage, words};
use workers::worker;

mod workers;

type Played<T = ()> = Result<T, Box<dyn Error>>;

/// Runs one script; see the module.
#[derive(Default)]
pub struct Player {
    stage: Option<Stage>,
}

impl goldenscript::Runner for Player {
    type Command = Command;

    fn run(&mut self, command: &Command, _: &Context) -> Played<String> {
        let from = self.stage.as_ref().map_or(0, |stage| stage.now);
        let mut lines = self.play(command)?;
        let stage = self.stage.as_mut().ok_or("a script begins with `servers`")?;
        let passes = stage.now > from && !matches!(command, Command::Servers { .. });
        for (at, line) in stage.take_lines() {
            let when = if passes {
                format!("+{}: ", words::span(at - from))
            } else {
                String::new()
            };
            lines.push(format!("{when}{line}"));
        }
        if passes && lines.is_empty() {
            lines.push(format!("+{}: nothing happens", words::span(stage.now - from)));
        }
        Ok(lines.join("\n"))
    }

    /// At the end of a script, the network and the disks are repaired; crashed servers stay down. Two minutes later,
    /// all requests to running servers must have been answered, and all running members must have applied the same
    /// entries.
    fn end_script(&mut self) -> Played {
        let stage = self.stage.as_mut().ok_or("an empty script")?;
        stage.held = false;
        stage.cut.clear();
        stage
            .servers
            .values_mut()
            .for_each(|server| server.disk.slow = false);
        stage.settle();
        stage.advance(120 * SECOND);
        if stage.open_asks() > 0 {
            return Err(format!("{} questions were never answered", stage.open_asks()).into());
        }
        let at: Vec<Index> = stage
            .members_up()
            .map(|replica| replica.status().applied)
            .collect();
        if at.windows(2).all(|pair| pair[0] == pair[1]) {
            Ok(())
        } else {
            Err(format!("two minutes later the servers are at entries {at:?}").into())
        }
    }
}

impl Player {
    /// Runs one command and returns its direct output. The events that it causes are reported separately, by the
    /// simulated cluster (`Stage`).
    fn play(&mut self, command: &Command) -> Played<Vec<String>> {
        if let Command::Servers {
            count,
            log_keep,
            version,
        } = command
        {
            let mut stage = Stage::new(*count, |config| {
                config.log_keep = log_keep.unwrap_or(config.log_keep);
                let versions = &mut config.build.versions;
                versions.newest = version.unwrap_or(versions.newest);
            });
            let led = stage.elect();
            // In this tick the cluster writes its first entry.
            stage.advance(TICK);
            self.stage = Some(stage);
            return if led {
                Ok(Vec::new())
            } else {
                Err("nobody leads".into())
            };
        }
        let stage = self.stage.as_mut().ok_or("a script begins with `servers`")?;
        let mut lines = Vec::new();
        match command {
            Command::Servers { .. } => {}
            Command::Tick(ticks) => stage.advance(ticks * TICK),
            Command::Advance(span) => stage.advance(span.0),
            Command::Pause(span) => stage.pause(span.0),
            Command::Elect => {
                if !stage.elect() {
                    return Err("nobody leads".into());
                }
            }
            Command::Start(id) => stage.start(*id),
            Command::Join(id) => stage.join(*id),
            Command::Wipe(id) => stage.wipe(*id),
            Command::Resign(who) => {
                let id = server(stage, Some(*who))?;
                stage.resign(id);
            }
            Command::Crash(_)
            | Command::Cut(_)
            | Command::Heal
            | Command::Hold
            | Command::Deliver
            | Command::Drop
            | Command::Release
            | Command::Disk { .. }
            | Command::Sync(_)
            | Command::Stale(_)
            | Command::Status => lines = machines(stage, command)?,
            Command::Hello { .. }
            | Command::Heartbeat { .. }
            | Command::Result { .. }
            | Command::Leave { .. }
            | Command::Silent(_)
            | Command::Speak(_) => worker(stage, command)?,
            _ => client(stage, command)?,
        }
        stage.settle();
        Ok(lines)
    }
}

fn server(stage: &Stage, name: Option<ServerName>) -> Played<u64> {
    match name.unwrap_or(ServerName::Leader) {
        ServerName::Leader => Ok(stage.leader().ok_or("nobody leads")?),
        ServerName::Server(id) if stage.replica(id).is_some() => Ok(id),
        ServerName::Server(id) => Err(format!("server {id} is not up").into()),
    }
}

fn machines(stage: &mut Stage, command: &Command) -> Played<Vec<String>> {
    match command {
        Command::Crash(who) => {
            let id = server(stage, Some(*who))?;
            stage.crash(id);
            return Ok(vec![format!("server {id} is down")]);
        }
        Command::Cut(who) => {
            let id = server(stage, Some(*who))?;
            stage.cut.insert(id);
            return Ok(vec![format!("server {id} is cut off")]);
        }
        Command::Heal => stage.cut.clear(),
        Command::Hold => stage.held = true,
        Command::Release => stage.held = false,
        Command::Deliver => {
            stage.deliver();
        }
        Command::Drop => {
            let lost = stage.lose();
            return Ok(vec![
                if lost > 0 {
                    "lost"
                } else {
                    "there was nothing to lose"
                }
                .into(),
            ]);
        }
        Command::Disk { who, slow } => {
            let id = server(stage, Some(*who))?;
            stage.servers.get_mut(&id).ok_or("no such server")?.disk.slow = *slow;
            return Ok(vec![]);
        }
        Command::Sync(who) => {
            let id = server(stage, Some(*who))?;
            while stage.write(id) {}
        }
        Command::Stale(who) => {
            let id = server(stage, Some(*who))?;
            let replica = stage.servers.get(&id).and_then(|server| server.replica.as_ref());
            let replica = replica.ok_or("it is down")?;
            let (applied, age) = (replica.state().applied(), replica.age());
            let age = age.map_or("of unknown age".to_owned(), |age| {
                format!("{} ms old", age.as_millis())
            });
            return Ok(vec![format!("server {id}: up to {applied}, {age}")]);
        }
        _ => return Ok(status(stage)),
    }
    Ok(vec![])
}

fn status(stage: &Stage) -> Vec<String> {
    let line = |(id, server): (&u64, &crate::stage::Server)| match &server.replica {
        None => format!("server {id}: down"),
        Some(replica) => {
            let status = replica.status();
            let (first, last, applied) = (status.first, status.last, status.applied);
            let role = status.role;
            format!("server {id}: {role}, log {first}-{last}, applied {applied}")
        }
    };
    stage.servers.iter().map(line).collect()
}

fn client(stage: &mut Stage, command: &Command) -> Played {
    let (label, env, at, timeout, request) = match command {
        Command::Submit {
            job,
            env,
            at,
            timeout,
            ..
        } => {
            let request = Request::Open(Box::new(open(command)));
            (
                format!("submit {job}"),
                env.clone(),
                *at,
                timeout.unwrap_or_default().0,
                request,
            )
        }
        Command::Append {
            job,
            photos: count,
            offset,
            content,
            env,
        } => {
            let id = stage.names.find_job(job).ok_or("no such job")?;
            let offset = offset.unwrap_or(queued(stage, id)?);
            let photos = photos(content.as_ref().unwrap_or(job), offset, *count, 0);
            let request = Request::Append {
                job: id,
                offset,
                photos,
            };
            (format!("append {job}"), env.clone(), None, 0, request)
        }
        Command::Close { job, total } => {
            let id = stage.names.find_job(job).ok_or("no such job")?;
            let request = Request::Close {
                job: id,
                total: *total,
            };
            (format!("close {job}"), None, None, 0, request)
        }
        Command::Cancel { job, env } => {
            let id = stage.names.find_job(job).ok_or("no such job")?;
            (
                format!("cancel {job}"),
                env.clone(),
                None,
                0,
                Request::Cancel { job: id },
            )
        }
        Command::Count { times, at, timeout } => {
            let (id, timeout) = (server(stage, *at)?, timeout.unwrap_or_default().0);
            for _ in 1..times.unwrap_or(1) {
                stage.ask(id, "count", "default", timeout, Request::Ping);
                stage.settle();
                stage.take_lines();
            }
            ("count".into(), None, *at, timeout, Request::Ping)
        }
        Command::Allot {
            name,
            weight,
            waiting,
            jobs,
            given,
        } => {
            let change = SetQuota {
                name: name.clone(),
                weight: *weight,
                max_waiting: *waiting,
                max_jobs: *jobs,
                max_assigned: *given,
                ..SetQuota::default()
            };
            let request = Request::Environment(Box::new(change));
            (format!("allot {name}"), None, None, 0, request)
        }
        Command::Set(name, value) => {
            let setting = Setting::named(name).ok_or("no such setting")?;
            let request = Request::Settings(vec![(setting, value.0)]);
            (format!("set {name}"), None, None, 0, request)
        }
        Command::Add {
            server,
            replace,
            timeout,
        } => {
            let request = Request::AddMember {
                new: Founder::named(ReplicaId(*server)),
                replaces: replace.map(ReplicaId),
            };
            let timeout = timeout.unwrap_or_default().0;
            (format!("add {server}"), None, None, timeout, request)
        }
        Command::Remove { server, at } => {
            let request = Request::RemoveMember(ReplicaId(*server));
            (format!("remove {server}"), None, *at, 0, request)
        }
        Command::Transfer { to } => {
            let request = Request::Transfer(to.map(ReplicaId));
            ("transfer".into(), None, None, 0, request)
        }
        Command::Drain(worker) => {
            let request = Request::Drain {
                worker: WorkerId(0),
                name: worker.clone(),
            };
            (format!("drain {worker}"), None, None, 0, request)
        }
        Command::User(..) | Command::Revoke(_) | Command::Secret { .. } | Command::Enrol { .. } => {
            let (label, command) = super::access::asked(command)?;
            (
                label,
                None,
                None,
                0,
                Request::command(command).expect("a client's command"),
            )
        }
        _ => read(stage, command)?,
    };
    let id = server(stage, at)?;
    stage.ask(id, &label, env.as_deref().unwrap_or("default"), timeout, request);
    Ok(())
}

type PendingRequest = (String, Option<String>, Option<ServerName>, u64, Request);

fn read(stage: &Stage, command: &Command) -> Played<PendingRequest> {
    let job = |name: &str| stage.names.find_job(name).ok_or("no such job");
    let plain = |label: &str, request: Request| -> PendingRequest { (label.into(), None, None, 0, request) };
    Ok(match command {
        Command::Get {
            job: name,
            at,
            env,
            timeout,
        } => {
            let read = Request::read(GetJob {
                job: job(name)?,
                seen: 0,
            });
            let timeout = timeout.unwrap_or_default().0;
            (format!("get {name}"), env.clone(), *at, timeout, read)
        }
        Command::Watch { job: name, timeout } => {
            let id = job(name)?;
            let leader = stage.replica(server(stage, None)?).ok_or("nobody leads")?;
            let found = leader.state().jobs.get(id);
            let seen = found.map_or(0, |(_, record)| record.changed);
            let read = Request::read(GetJob { job: id, seen });
            let timeout = timeout.unwrap_or_default().0;
            (format!("watch {name}"), None, None, timeout, read)
        }
        Command::Task(task) => {
            let label = format!("task {}/{}", task.job, task.first);
            let read = Request::read(GetTask {
                job: job(&task.job)?,
                task: task.first,
            });
            (label, None, None, 0, read)
        }
        Command::Jobs => {
            let read = Request::read(ListJobs {
                before: JobId(0),
                limit: 0,
                filter: JobFilter::default(),
            });
            ("jobs".into(), None, None, 0, read)
        }
        Command::Workers => plain("workers", Request::read(ListWorkers { own: false })),
        Command::Settings => plain("settings", Request::read(GetSettings)),
        Command::Environments => plain("environments", Request::read(ListEnvironments)),
        Command::Members => plain("members", Request::read(ListMembers)),
        Command::Access => plain("access", Request::read(GetAccess)),
        _ => return Err("not a question".into()),
    })
}

fn open(command: &Command) -> Open {
    let Command::Submit {
        job,
        photos: count,
        key,
        open,
        priority,
        deadline,
        recogniser,
        attempts,
        drop_late,
        memory,
        labels,
        uri,
        content,
        ..
    } = command
    else {
        unreachable!("only for submit")
    };
    let labels = (0..*labels).map(|n| (format!("label-{n:02}"), String::new()));
    Open {
        key: key.clone().unwrap_or_default().0.into_bytes(),
        name: job.clone(),
        labels: labels.collect(),
        priority: *priority,
        deadline: deadline.map_or(Deadline::None, |span| Deadline::In(span.0)),
        spec: Spec {
            recogniser: recogniser.clone().unwrap_or("noop".into()),
            resources: Resources {
                memory_mib: *memory,
                ..Resources::default()
            },
            max_attempts: *attempts,
            drop_late: *drop_late,
            ..Spec::default()
        },
        photos: photos(content.as_ref().unwrap_or(job), 0, *count, uri.0),
        close: !*open,
        ..Open::default()
    }
}

/// Photos with consecutive numbers from `first`, in a folder named `of`. Each URI has at least `size` bytes.
fn photos(of: &str, first: u64, count: u64, size: usize) -> Photos {
    let uri = |n| format!("{:x<size$}", format!("file:///{of}/{n}.jpg"));
    (first..first + count).map(uri).collect()
}

fn queued(stage: &Stage, job: JobId) -> Played<u64> {
    let leader = stage.replica(server(stage, None)?).ok_or("nobody leads")?;
    Ok(leader.state().jobs.get(job).map_or(0, |(_, job)| job.tasks))
}
