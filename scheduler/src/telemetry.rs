//! Metrics for `/metrics`, and the setup of log lines. `doors::http` itself says when certificates expire.
//! [`list`] describes all metrics.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{LazyLock, OnceLock};
use std::time::Duration;

use metrics::{counter, gauge, histogram};
use metrics_exporter_prometheus::{Matcher, PrometheusBuilder, PrometheusHandle};
use rebound_core::cloud::{CloudCall, CloudOutcome};
use rebound_core::codec::fleet::cap_name;
use rebound_core::plan::{Capped, Uncapped};
use rebound_core::types::{MicroUsd, ReplicaId, micros};
use rebound_service::backend::NodeStatus;
use rebound_service::backend::incidents::{self, Failure};
use rebound_sqs::reader::Counter;
use tracing_subscriber::fmt::writer::MakeWriterExt as _;

use crate::config::LoggingConfig;

/// Bucket boundaries of the histograms, in seconds.
const SECONDS: [f64; 12] = [
    0.0005, 0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.25, 1.0, 5.0, 30.0,
];

/// Looks a metric up once and caches its handle. Meant for events that happen thousands of times a second.
macro_rules! kept {
    ($kind:ident, $made:expr) => {{
        static KEPT: LazyLock<metrics::$kind> = LazyLock::new(|| $made);
        &*KEPT
    }};
}

mod facts;
mod files;
mod latency;
pub mod list;
pub(crate) mod log_copy;
mod reading;
mod rolls;
mod sentences;

pub use facts::events;
pub use files::{
    file_failure, files_bytes, files_lack_copies, files_lost, swept, uploads_arriving, uploads_lack_copies,
};
pub use latency::latencies;
pub use reading::Reading;
pub use rolls::roll_faults;

/// How often the recorder merges new histogram samples into counts. Until then each sample takes memory, even if nobody
/// reads the metrics.
const UPKEEP: Duration = Duration::from_secs(5);

static PROMETHEUS: OnceLock<Option<PrometheusHandle>> = OnceLock::new();

/// Installs the metrics recorder of this process, once. Metrics that were recorded before that are lost.
pub fn install() {
    PROMETHEUS.get_or_init(|| {
        let recorder = PrometheusBuilder::new()
            .set_buckets(&SECONDS)
            .ok()?
            .set_buckets_for_metric(Matcher::Prefix(latency::PREFIX.to_owned()), &latency::SECONDS)
            .ok()?
            .build_recorder();
        let handle = recorder.handle();
        let kept = handle.clone();
        std::thread::Builder::new()
            .name("figures".to_owned())
            .spawn(move || upkeep(&kept))
            .ok()?;
        metrics::set_global_recorder(recorder).ok()?;
        list::describe();
        facts::begin_at_zero();
        Some(handle)
    });
}

/// Merges new histogram samples every [`UPKEEP`]. Runs until the process ends, because several servers in one process
/// may share the metrics.
fn upkeep(handle: &PrometheusHandle) {
    loop {
        std::thread::sleep(UPKEEP);
        handle.run_upkeep();
    }
}

/// All metrics of this process in Prometheus' text format; `None` if [`install`] has not succeeded.
pub fn render() -> Option<String> {
    let handle = PROMETHEUS.get()?.as_ref()?;
    handle.run_upkeep();
    Some(handle.render())
}

/// Starts to write log lines to standard error, once for the process. `targets` are the application's packages.
pub fn logging(config: &LoggingConfig, targets: &[&str]) {
    let parts = [&["rebound_service"], targets].concat();
    let filter = rebound_alarms::log_filter(&config.filter, "rebound_scheduler", &parts);
    let filter = tracing_subscriber::EnvFilter::try_new(filter)
        .unwrap_or_else(|_| tracing_subscriber::EnvFilter::new("info"));
    // Libraries may print requests and keys at the lower levels, so those stay on this machine.
    let copy = (|| log_copy::Writer).with_max_level(tracing::Level::INFO);
    let builder = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(std::io::stderr.and(copy));
    // Tests may have installed another subscriber for log lines; keep it.
    let _ = if config.json {
        builder.json().try_init()
    } else {
        builder.with_ansi(false).try_init()
    };
}

/// Records how long the store took to carry out an order (a batch of writes from the replica), and how many log entries
/// the order had.
pub(crate) fn store_wrote(time: Duration, synced: bool, entries: usize) {
    let histogram = if synced {
        kept!(
            Histogram,
            histogram!("rebound_store_write_seconds", "synced" => "true")
        )
    } else {
        kept!(
            Histogram,
            histogram!("rebound_store_write_seconds", "synced" => "false")
        )
    };
    histogram.record(time.as_secs_f64());
    kept!(Counter, counter!("rebound_entries_written_total")).increment(entries as u64);
}

/// Counts SQS messages that announce photos, by what became of them.
pub(crate) fn queue(counter: Counter, times: usize) {
    let what = match counter {
        Counter::Taken => "taken",
        Counter::Done => "done",
        Counter::NotUnderstood => "not_understood",
        Counter::PassedOver => "passed_over",
        Counter::NoPhoto => "no_photo",
        Counter::NoVisit => "no_visit",
    };
    counter!("rebound_queue_messages_total", "what" => what).increment(times as u64);
}

/// Counts a batch of metrics that was sent to CloudWatch, or was dropped.
pub(crate) fn metrics_exported(taken: bool) {
    let outcome = if taken { "taken" } else { "dropped" };
    counter!("rebound_cloudwatch_calls_total", "outcome" => outcome).increment(1);
}

/// Records how long a question, which is a caller's request, waited in the queue to the replica.
pub(crate) fn request_waited(time: Duration) {
    kept!(
        Histogram,
        histogram!("rebound_queue_wait_seconds", "queue" => "asks")
    )
    .record(time.as_secs_f64());
}

/// Records how long an order (a batch of writes) or a read waited in the store's queue.
pub(crate) fn store_job_waited(time: Duration) {
    kept!(
        Histogram,
        histogram!("rebound_queue_wait_seconds", "queue" => "store")
    )
    .record(time.as_secs_f64());
}

/// Publishes the store's memory use in bytes, by purpose.
pub(crate) fn store_memory(uses: &[(&'static str, u64)]) {
    for (of, bytes) in uses {
        gauge!("rebound_store_memory_bytes", "of" => *of).set(*bytes as f64);
    }
}

/// Publishes how many orders (batches of writes) and reads wait in the store's queue.
pub(crate) fn store_queue(depth: usize) {
    kept!(Gauge, gauge!("rebound_queue_depth", "queue" => "store")).set(depth as f64);
}

/// Records one call of the replica: its duration, its CPU time, and its number of inputs.
pub(crate) fn handled(time: Duration, cpu: Duration, inputs: usize) {
    static LONGEST_US: AtomicU64 = AtomicU64::new(0);
    static MOST_US: AtomicU64 = AtomicU64::new(0);
    kept!(Histogram, histogram!("rebound_handle_seconds")).record(time.as_secs_f64());
    let grew =
        |max: &AtomicU64, time: Duration| max.fetch_max(micros(time), Ordering::Relaxed) < micros(time);
    if grew(&LONGEST_US, time) {
        gauge!("rebound_handle_seconds_max").set(time.as_secs_f64());
    }
    if grew(&MOST_US, cpu) {
        gauge!("rebound_handle_cpu_seconds_max").set(cpu.as_secs_f64());
    }
    kept!(Counter, counter!("rebound_inputs_total")).increment(inputs as u64);
}

/// Records the time from a question, which is a caller's request to the replica, to its answer.
pub(crate) fn answered(time: Duration) {
    kept!(Histogram, histogram!("rebound_ask_seconds")).record(time.as_secs_f64());
}

/// Counts a call to the cloud that has ended, and records its duration.
pub(crate) fn cloud_call(call: &CloudCall, outcome: &CloudOutcome, took: Duration) {
    let what = match call {
        CloudCall::Launch { .. } => "launch",
        CloudCall::Terminate { .. } => "terminate",
        CloudCall::Stop { .. } => "stop",
        CloudCall::Start { .. } => "start",
        CloudCall::List { .. } => "list",
    };
    let outcome = match outcome {
        CloudOutcome::Launched { .. }
        | CloudOutcome::Terminating
        | CloudOutcome::Accepted
        | CloudOutcome::Listed(_) => "done",
        CloudOutcome::Lacked => "lacked",
        CloudOutcome::Retry { .. } => "retry",
        CloudOutcome::Refused { .. } => "refused",
        CloudOutcome::Unknown | CloudOutcome::Failed { .. } | CloudOutcome::PartlyListed(_) => "unknown",
    };
    counter!("rebound_cloud_calls_total", "call" => what, "outcome" => outcome).increment(1);
    histogram!("rebound_cloud_call_seconds", "call" => what).record(took.as_secs_f64());
}

/// Publishes whether spot prices are considered reliable.
pub(crate) fn prices_believed(are: bool) {
    kept!(Gauge, gauge!("rebound_prices_believed")).set(if are { 1.0 } else { 0.0 });
}

/// Counts a call or a connection that this server refused; `kind` names the reason.
pub(crate) fn refused(kind: &'static str) {
    counter!("rebound_calls_refused_total", "kind" => kind).increment(1);
    if matches!(kind, "overloaded" | "connections") {
        incidents::failed(Failure::Overload);
    }
}

/// Counts a refused connection: its process uses the same server id as another process.
pub(crate) fn twin(server: ReplicaId) {
    counter!("rebound_peer_twins_total", "server" => server.to_string()).increment(1);
}

/// Counts a comparison of another server's state with the state of this server.
pub(crate) fn digest_compared(with: ReplicaId, same: bool) {
    let result = if same { "same" } else { "different" };
    counter!("rebound_digests_compared_total", "server" => with.to_string(), "result" => result).increment(1);
}

/// Counts a message to another server that was dropped.
pub(crate) fn peer_dropped(to: ReplicaId) {
    counter!("rebound_peer_messages_dropped_total", "peer" => to.to_string()).increment(1);
}

/// Lengths of the queues in front of the replica, and the number of unanswered requests. `peer_bytes` counts the bytes
/// queued for other servers, and `request_bytes` the bytes of requests queued for the replica.
pub(crate) struct Queues {
    pub peers: usize,
    pub requests: usize,
    pub reports: usize,
    pub open_requests: usize,
    pub peer_bytes: u64,
    pub request_bytes: u64,
}

/// Totals over all environments and machines. They need a scan of the state, so they are computed only on request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Totals {
    /// When these totals were computed, in µs of this server's monotonic clock.
    pub at: u64,
    /// Number of tasks ever submitted.
    pub submitted: u64,
    /// Number of tasks that have ended, with any outcome.
    pub ended: u64,
    /// Age of the oldest job that has tasks waiting, in µs.
    pub oldest: u64,
    /// Number of machines that exist and are not stopped, plus those that open launches may still start.
    pub machines: u64,
    /// The most that the machines counted in `machines` can cost, in millionths of USD an hour.
    pub burn: u64,
    /// What the running machines cost now, with their volumes and addresses, in millionths of USD an hour.
    pub cost: u64,
    /// Money spent on machines in the current hour and on the current day (UTC), in millionths of USD.
    pub spent: (u64, u64),
    /// Mean hourly price of a vCPU of the running machines, spot and on-demand, in millionths of USD; 0 if none run.
    pub vcpu: (u64, u64),
    /// The photos that will be late because of the caps on buying machines, and what the policy would buy without these
    /// caps. `None` if no cap makes photos late, or if this server does not lead.
    pub uncapped: Option<Uncapped>,
}

/// Publishes totals, such as the number and the cost of machines. Each read of `/metrics` computes them anew.
pub(crate) fn totals(totals: &Totals) {
    let usd = |micros| MicroUsd(micros).dollars();
    gauge!("rebound_oldest_job_seconds").set(totals.oldest as f64 / 1e6);
    gauge!("rebound_machines").set(totals.machines as f64);
    gauge!("rebound_machines_usd_an_hour").set(usd(totals.burn));
    gauge!("rebound_spent_usd", "in" => "hour").set(usd(totals.spent.0));
    gauge!("rebound_spent_usd", "in" => "day").set(usd(totals.spent.1));
    gauge!("rebound_vcpu_usd_an_hour", "market" => "spot").set(usd(totals.vcpu.0));
    gauge!("rebound_vcpu_usd_an_hour", "market" => "on_demand").set(usd(totals.vcpu.1));
    for cap in Capped::ALL {
        let late = totals
            .uncapped
            .filter(|one| one.cap == cap)
            .map_or(0, |one| one.photos);
        gauge!("rebound_capped_photos", "cap" => cap_name(cap)).set(late as f64);
    }
    gauge!("rebound_capped_usd_an_hour").set(usd(totals.uncapped.map_or(0, |one| one.per_hour)));
}

/// Publishes this server's raft indices, role and load, and the sizes of its queues.
pub(crate) fn status(standing: &NodeStatus, queues: &Queues, past_visits: u64) {
    let status = &standing.status;
    gauge!("rebound_past_visits").set(past_visits as f64);
    gauge!("rebound_raft_term").set(status.term as f64);
    for (of, index) in [
        ("last", status.last),
        ("committed", status.committed),
        ("applied", status.applied),
    ] {
        gauge!("rebound_raft_index", "of" => of).set(index as f64);
    }
    gauge!("rebound_clock_offset_seconds").set(status.clock_off as f64 / 1e6);
    gauge!("rebound_leader").set(if status.ready { 1.0 } else { 0.0 });
    gauge!("rebound_tasks", "state" => "waiting").set(standing.tasks_waiting as f64);
    gauge!("rebound_tasks", "state" => "given").set(standing.tasks_assigned as f64);
    gauge!("rebound_tasks_waiting_max").set(standing.tasks_waiting_max as f64);
    gauge!("rebound_open_bytes").set(standing.open_bytes as f64);
    gauge!("rebound_open_bytes_max").set(standing.open_bytes_max as f64);
    gauge!("rebound_shedding").set(if status.sheds.is_empty() { 0.0 } else { 1.0 });
    let refusals = status.refusals;
    for (why, count) in [
        ("deadline", refusals.deadline),
        ("full", refusals.full),
        ("proposals", refusals.proposals),
    ] {
        counter!("rebound_shed_total", "why" => why).absolute(count);
    }
    gauge!("rebound_workers").set(standing.workers as f64);
    // Export these gauges also before the first agent connects.
    streams(0.0);
    agent_connections(0.0);
    let depths = [
        ("peers", queues.peers),
        ("asks", queues.requests),
        ("reports", queues.reports),
        ("open_asks", queues.open_requests),
    ];
    for (queue, depth) in depths {
        gauge!("rebound_queue_depth", "queue" => queue).set(depth as f64);
    }
    gauge!("rebound_queue_bytes", "queue" => "peers").set(queues.peer_bytes as f64);
    gauge!("rebound_queue_bytes", "queue" => "asks").set(queues.request_bytes as f64);
}

/// Adds `change` to the number of agents' streams that are open on this server.
pub fn streams(change: f64) {
    gauge!("rebound_streams").increment(change);
}

/// Adds `change` to the number of agents' connections that are open on this server.
pub fn agent_connections(change: f64) {
    gauge!("rebound_agent_connections").increment(change);
}
