//! Runs a real replica on a real store, without threads or sockets. Start with [`Driver::run`].

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use bytes::Bytes;
use rebound_core::command::Command;
use rebound_core::plan::{PlacementLimits, plan};
use rebound_core::replica::snapshot::read_meta;
use rebound_core::replica::{Answer, ClientRequest, DesiredRun, Input, Output, RaftRole, Replica, Request};
use rebound_core::reply::RequestError;
use rebound_core::types::{MILLISECOND, Mono, Now, PersistId, ReplicaId, RequestId, SECOND, Time, TraceId};
use rebound_proto::v1::SnapshotChunk;
use rebound_scheduler::drivers::store::Store;
use rebound_scheduler::drivers::store::pairs::chunks;
use rebound_scheduler::drivers::store::photos::Reader;
use rebound_scheduler::drivers::store::staging::StagedSnapshot;
use rebound_service::backend::{self, Backup, Loader, NodeStatus, Origin, ReportWork, overloaded};
use tokio::sync::{mpsc, oneshot, watch};

use crate::cluster::Machines;
use crate::costs::{Cost, count, count_writes};
use crate::device::{Device, Trouble};
use crate::process::Process;
use crate::world::{draw, note, now, wait};

type Waiter = oneshot::Sender<Result<Answer, RequestError>>;

pub enum Event {
    Input(Box<Input>),
    Request(Origin, Box<Request>, Waiter),
    Snapshot(Bytes, Vec<SnapshotChunk>),
    Backup(oneshot::Sender<Backup>),
}

/// The way to a replica.
pub struct Node {
    pub process: Arc<Process>,
    pub events: mpsc::UnboundedSender<Event>,
    pub reader: Reader,
    /// Its spells stand for overload and for time limits that expire.
    pub queue: Device,
    pub status: Mutex<NodeStatus>,
    pub leader: watch::Sender<Option<ReplicaId>>,
    /// What the worker must do; `None` while it has no stream to this server.
    pub desired: Mutex<Option<Vec<DesiredRun>>>,
}

impl Node {
    pub fn send(&self, input: Input) {
        let _ = self.events.send(Event::Input(Box::new(input)));
    }
}

/// What a request is called as a step. A read without a majority is none.
fn step_of(request: &Request) -> Option<String> {
    let is_word = |c: &char| c.is_alphabetic() || "(/".contains(*c);
    let kind = |text: String| String::from_iter(text.chars().take_while(is_word));
    Some(match request {
        Request::Query { stale: true, .. } | Request::Hello { .. } => return None,
        Request::Query { query, .. } => format!(
            "read {}",
            kind(format!("{query:?}")).trim_start_matches("AnyQuery(")
        ),
        Request::Open(_) => "open a job".to_owned(),
        Request::Command(command) => match command.command() {
            Command::Document(part) => format!("write {}", kind(part.name.clone())),
            other => kind(format!("{other:?}")),
        },
        _ => "change".to_owned(),
    })
}

#[async_trait]
impl backend::Node for Node {
    async fn ask(&self, origin: Origin, request: Request) -> Result<Answer, RequestError> {
        let (step, trouble) = (step_of(&request), self.queue.trouble());
        match trouble {
            Some(Trouble::Refuses) => return Err(overloaded("too many requests wait")),
            Some(Trouble::IsSlow | Trouble::Hangs) => wait(draw(0..2 * SECOND)).await,
            _ => {}
        }
        let (waiter, answer) = oneshot::channel();
        let _ = self
            .events
            .send(Event::Request(origin, Box::new(request), waiter));
        let answer = answer
            .await
            .ok()
            .filter(|_| trouble != Some(Trouble::LosesReplies));
        self.process.runs().await;
        if let Some(step) = step {
            self.process.step(&step).await;
        }
        answer.ok_or(RequestError::Unknown)?
    }

    async fn ask_and_load(
        &self,
        origin: Origin,
        request: Request,
        loader: Loader,
    ) -> Result<(), RequestError> {
        loader(self.ask(origin, request).await?, &self.reader);
        Ok(())
    }

    fn status(&self) -> NodeStatus {
        self.status.lock().unwrap().clone()
    }

    fn leader(&self) -> Option<ReplicaId> {
        *self.leader.borrow()
    }

    async fn backup(&self) -> Option<Backup> {
        let (waiter, backup) = oneshot::channel();
        self.events.send(Event::Backup(waiter)).ok()?;
        backup.await.ok()
    }
}

pub fn clocks(process: &Process) -> Now {
    Now {
        mono: Mono(now()),
        wall: Time(process.wall_us()),
    }
}

/// Owns the replica.
pub struct Driver {
    pub node: Arc<Node>,
    pub replica: Replica,
    pub users: rebound_service::backend::Users,
    pub store: Arc<Mutex<Store>>,
    pub machines: Machines,
    pub reports: mpsc::UnboundedSender<ReportWork>,
    pub waiters: BTreeMap<RequestId, Waiter>,
}

impl Driver {
    /// Each message and each write takes a millisecond.
    pub async fn run(mut self, mut events: mpsc::UnboundedReceiver<Event>) {
        let (process, mut ids) = (self.node.process.clone(), (1..).map(RequestId));
        loop {
            let mut batch = Vec::new();
            tokio::select! {
                biased;
                _ = events.recv_many(&mut batch, usize::MAX) => wait(MILLISECOND).await,
                () = wait(self.replica.wake_at().0.saturating_sub(now())) => {}
            }
            process.runs().await;
            batch.extend(std::iter::from_fn(|| events.try_recv().ok()));
            if self.handle(batch, &mut ids) {
                process.step("send entries").await;
            }
        }
    }

    /// True if the log has grown.
    fn handle(&mut self, batch: Vec<Event>, ids: &mut impl Iterator<Item = RequestId>) -> bool {
        let (mut inputs, mut staged) = (Vec::new(), None);
        for event in batch {
            match event {
                Event::Input(input) => inputs.push(*input),
                Event::Request(origin, request, waiter) => {
                    let id = ids.next().unwrap();
                    count(Cost::Requests, 1);
                    self.waiters.insert(id, waiter);
                    inputs.push(Input::Client(Box::new(ClientRequest {
                        id,
                        by: origin.by,
                        is_tenant: origin.is_tenant,
                        // The origin's is random.
                        trace: TraceId::default(),
                        timeout: Some(origin.timeout),
                        request: *request,
                    })));
                }
                Event::Snapshot(message, chunks) => {
                    let Some(mut snapshot) = StagedSnapshot::begin(self.store.lock().unwrap().disk()) else {
                        continue;
                    };
                    chunks
                        .iter()
                        .for_each(|chunk| snapshot.add(chunk, u64::MAX).unwrap());
                    let state = snapshot.load(&read_meta(&message).unwrap()).unwrap();
                    note("a snapshot arrives", state.applied());
                    inputs.push(Input::SnapshotReceived { message, state });
                    staged = Some(snapshot);
                }
                Event::Backup(waiter) => {
                    let chunks = self.chunks();
                    let (send, receive) = mpsc::channel(chunks.len());
                    chunks.into_iter().for_each(|chunk| send.try_send(chunk).unwrap());
                    let _ = waiter.send((self.replica.backup_head(), receive));
                }
            }
        }
        let out = self
            .replica
            .handle(clocks(&self.node.process), &mut inputs.into_iter());
        let has_grown = out
            .persist
            .as_ref()
            .is_some_and(|order| !order.entries.is_empty());
        self.users.update(self.replica.state());
        self.dispatch(out, staged);
        let status = self.replica.status();
        let leader = status
            .leader
            .filter(|_| status.role != RaftRole::Leader || status.ready);
        if has_grown && status.ready {
            note(
                "the log grows",
                format_args!("{leader:?} {} {:x}", status.applied, status.digest.0),
            );
        }
        self.node.status.lock().unwrap().status = status;
        self.node
            .leader
            .send_if_modified(|known| std::mem::replace(known, leader) != leader);
        has_grown
    }

    fn dispatch(&mut self, mut out: Output, staged: Option<StagedSnapshot>) {
        let node = &self.node;
        if let Some(mut order) = out.persist {
            // No machine loses power here. The fault simulator does that.
            order.sync = false;
            count_writes(&order);
            self.store.lock().unwrap().write(&order, staged);
            out.send.append(&mut order.sends_after);
            if order.id != PersistId(0) {
                node.send(Input::Persisted(order.id));
            }
        }
        for (to, message) in out.send {
            match self.machines.reach(&node.process, to) {
                Some(server) => server.node.send(Input::Peer(message)),
                None => node.send(Input::Unreachable(to)),
            }
        }
        for (id, lookup) in out.lookups {
            note("past visits are looked up", id);
            node.send(Input::LookedUp(id, Some(node.reader.look_up(&lookup))));
        }
        for missed in out.missed {
            note("a follower catches up", missed.after);
            node.send(Input::Missed(missed, node.reader.missed(missed)));
        }
        for (id, answer) in out.replies {
            if matches!(answer, Ok(Answer::Welcome { .. })) {
                *node.desired.lock().unwrap() = Some(Vec::new());
            }
            let _ = self.waiters.remove(&id).unwrap().send(answer);
        }
        let mut stream = node.desired.lock().unwrap();
        if let (Some(runs), Some((_, desired))) = (&mut *stream, out.desired.pop()) {
            *runs = desired.runs;
        }
        if out.disconnect_all || !out.disconnect.is_empty() {
            *stream = None;
        }
        let stop = out.disconnect_all.then_some(ReportWork::StopAll);
        for work in stop
            .into_iter()
            .chain(out.document_tasks.into_iter().map(ReportWork::Do))
        {
            self.reports.send(work).unwrap();
        }
        if let Some(seen) = out.plan {
            node.send(Input::Planned(plan(&PlacementLimits::default(), &seen)));
        }
        for order in out.snapshots {
            let (to, server) = (order.to, self.machines.reach(&node.process, order.to));
            let snapshot = || Event::Snapshot(order.message, self.chunks());
            let ok = server.is_some_and(|server| server.node.events.send(snapshot()).is_ok());
            node.send(Input::SnapshotSent { to, ok });
        }
    }

    fn chunks(&self) -> Vec<SnapshotChunk> {
        let mut all = Vec::new();
        let add = |chunk| {
            all.push(chunk);
            true
        };
        chunks(self.store.lock().unwrap().disk(), || (), add).unwrap();
        all
    }
}
