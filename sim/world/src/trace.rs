//! A trace for people: one line for each event, in four columns: seconds of virtual time, who, what, and details.
//!
//! `who` is `s2` for a server, `a0` for an agent, `c7` for a client, `op` for the operator, and `-` for the world.
//! `what` is the kind of event, or `*` if the line only says that a counter has risen.

use rebound_core::replica::describe_message;

use crate::world::SimEvent;

/// Receives the lines of a trace.
pub type Sink = Box<dyn FnMut(&str)>;

/// Where the lines of a trace go, if anywhere.
#[derive(Default)]
pub struct Trace {
    sink: Option<Sink>,
}

impl Trace {
    /// A trace that writes to `sink`.
    pub(crate) fn to(sink: Sink) -> Trace {
        Trace { sink: Some(sink) }
    }

    /// True when somebody receives the trace's lines.
    pub(crate) fn is_on(&self) -> bool {
        self.sink.is_some()
    }

    pub(crate) fn line(&mut self, now: u64, who: &str, what: &str, more: &str) {
        if let Some(tell) = &mut self.sink {
            let (s, us) = (now / 1_000_000, now % 1_000_000);
            tell(format!("{s:>4}.{us:06} {who:<5} {what:<14} {more}").trim_end());
        }
    }

    /// Writes a line that says that the counter named `what` has risen.
    pub(crate) fn note(&mut self, now: u64, what: &str) {
        self.line(now, "-", "*", what);
    }

    /// Writes a line about what the operator asks or is answered.
    pub(crate) fn operator(&mut self, now: u64, what: &str, more: &impl std::fmt::Debug) {
        if self.is_on() {
            self.line(now, "op", what, &cut(more));
        }
    }

    pub(crate) fn event(&mut self, now: u64, event: &SimEvent) {
        if self.is_on() {
            let (who, what, more) = columns(event);
            self.line(now, &who, what, &more);
        }
    }
}

/// An event's columns in the trace: who, what, and details.
fn columns(event: &SimEvent) -> (String, &'static str, String) {
    use SimEvent::*;
    let s = |id: &u64| format!("s{id}");
    let a = |id: &usize| format!("a{id}");
    let c = |id: &usize| format!("c{id}");
    let none = String::new;
    match event {
        Peer { from, to, bytes } => (
            s(to),
            "message",
            format!("of s{from}: {}", describe_message(bytes)),
        ),
        Wake { server, .. } => (s(server), "tick", none()),
        Gathered { server, .. } => (s(server), "inputs", none()),
        Probe => ("-".into(), "probe", none()),
        Synced { server, order, .. } => (s(server), "synced", format!("order {order}")),
        Planned { server, plan, .. } => (
            s(server),
            "plan",
            format!("{} runs from index {}", plan.assign.len(), plan.at),
        ),
        LookUp { server, id, .. } => (s(server), "lookup", id.to_string()),
        ReadMissed { server, missed, .. } => (s(server), "archive", format!("{missed:?}")),
        Resend(report) => (
            s(&report.server),
            "resend",
            format!("{}, revision {}", report.name, report.revision),
        ),
        SnapshotHalf { server, .. } => (s(server), "half-sent", none()),
        Snapshot { from, to, whole, .. } => {
            let how = if *whole { "whole" } else { "cut" };
            (s(to), "snapshot", format!("of s{from}, {how}"))
        }
        SnapshotDone { server, to, ok, .. } => (s(server), "snapshot-sent", format!("to s{to}: {ok}")),
        AgentWake { agent, .. } => (a(agent), "tick", none()),
        Connect { agent, .. } => (a(agent), "connect", none()),
        ToAgent {
            agent,
            stream,
            message,
        } => (
            a(agent),
            "hears",
            format!("s{}: {}", stream.server, cut(&message.body)),
        ),
        ToServer {
            agent,
            stream,
            message,
        } => (
            s(&stream.server),
            "hears",
            format!("a{agent}: {}", cut(&message.body)),
        ),
        KeepAlive { agent, stream, .. } => (s(&stream.server), "sign", format!("to a{agent}")),
        TryDirect { agent, stream } => (a(agent), "tries direct", format!("s{}", stream.server)),
        Broken { agent, stream } => (
            a(agent),
            "broken",
            format!("stream {} to s{}", stream.number, stream.server),
        ),
        Worked { agent, input, .. } => (a(agent), "worked", cut(input)),
        ClientSends { client, tries } => (c(client), "asks", format!("try {tries}")),
        RequestArrives { server, request, .. } => (s(server), "asked", format!("by {}", request.by.actor)),
        Answered { client, answer, .. } => (c(client), "answered", cut(answer)),
        Read => ("-".into(), "read", none()),
        ForeignCancel => ("-".into(), "meddle", none()),
        CallAnswered { client, call, answer } => {
            (c(client), "call-answered", format!("{call}: {}", cut(answer)))
        }
        Fault(kind) => ("-".into(), "fault", kind.name().into()),
        Churn { .. } => ("-".into(), "churn", none()),
        Start { server } => (s(server), "start", none()),
        StartAgent { agent } => (a(agent), "start", none()),
        Handshake => ("-".into(), "greet", none()),
        Operate => ("-".into(), "operate", none()),
        BehindSleep { server } => (s(server), "behind-sleep", none()),
        Dismissed { server, .. } => (s(server), "dismissed", none()),
        Transfer(step) => ("-".into(), "handover", cut(step)),
        Buying(step) => ("-".into(), "machines", step.describe()),
        Liveness(step) => ("-".into(), "liveness", cut(step)),
        Intake(step) => ("-".into(), "queue", cut(&step.describe())),
        RestoreLinks { reason } => ("-".into(), "mend", format!("cut {reason}")),
        Calm => ("-".into(), "calm", none()),
        CheckConverged => ("-".into(), "look", none()),
    }
}

/// The beginning of a value's debug text.
fn cut(what: &impl std::fmt::Debug) -> String {
    const MOST: usize = 160;
    let text = format!("{what:?}");
    match text.char_indices().nth(MOST) {
        Some((at, _)) => format!("{} …", &text[..at]),
        None => text,
    }
}
