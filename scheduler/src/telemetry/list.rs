//! All metrics, with their help texts. `/metrics` shows these texts, and `make reference` writes them into
//! `docs/reference/METRICS.md`. A test compares names, types and labels with the code that records them.

use metrics::{describe_counter, describe_gauge, describe_histogram};

/// The type of a metric.
#[derive(Clone, Copy, Debug)]
pub enum Kind {
    Counter,
    Gauge,
    Histogram,
}

/// The description of a metric.
pub struct Metric {
    pub name: &'static str,
    pub kind: Kind,
    pub labels: &'static [&'static str],
    pub help: &'static str,
}

/// Metrics that a query combines over servers in the same way.
pub struct Group {
    pub title: &'static str,
    /// Which servers have these metrics, and how to combine them.
    pub advice: &'static str,
    pub metrics: &'static [Metric],
}

/// Gives the current recorder all help texts.
pub(super) fn describe() {
    for metric in GROUPS.iter().flat_map(|group| group.metrics) {
        match metric.kind {
            Kind::Counter => describe_counter!(metric.name, metric.help),
            Kind::Gauge => describe_gauge!(metric.name, metric.help),
            Kind::Histogram => describe_histogram!(metric.name, metric.help),
        }
    }
}

macro_rules! groups {
    ($($(#[doc = $advice:literal])+ $title:literal {
        $($(#[doc = $help:literal])+ $kind:ident $name:ident $([$($label:ident),+])?;)+
    })+) => {
        &[$(Group {
            title: $title,
            advice: concat!($($advice),+).trim_ascii_start(),
            metrics: &[$(Metric {
                name: stringify!($name),
                kind: Kind::$kind,
                labels: &[$($(stringify!($label)),+)?],
                help: concat!($($help),+).trim_ascii_start(),
            }),+],
        }),+]
    };
}

/// Each metric with its help text, type, name and labels.
pub const GROUPS: &[Group] = groups! {
    /// Only the leader counts these, and never again after a restart, so **sum them over all servers**. Results that
    /// are committed in the moment of a failover may be missing.
    "Measured by the leader" {
        /// Photos that got a result `in_time` (also without a deadline) or `late`, or that `failed` or were dropped
        Counter rebound_photos_ended_total [environment, outcome];
        /// Time from a photo's arrival in the cluster to its result. Before cluster version 9: from the opening of its
        /// job
        Histogram rebound_time_to_result_seconds [environment];
        /// Time from the arrival of a visit's last photo to its first stored report. That includes the wait for the
        /// visit to be closed
        Histogram rebound_time_to_report_seconds [environment];
    }

    /// Every server repeats these, so **never sum them over servers**. Take the leader's: `METRIC and on (instance)
    /// rebound_leader == 1`. Waiting and late photos count in the region where they are stored, all else where the
    /// machine is; `none` stands for no region. The series of a region go when it has nothing. Beyond 2 000 pairs of
    /// environment and region, the rest counts as `other`.
    "The cluster's state" {
        /// Photos that no worker holds
        Gauge rebound_photos_waiting [environment, region];
        /// Waiting photos whose environment sleeps
        Gauge rebound_photos_held [environment];
        /// Photos that workers hold
        Gauge rebound_photos_running [environment, region];
        /// Photos past their deadline that have not ended
        Gauge rebound_photos_late [environment, region];
        /// Age of the oldest photo in the queue
        Gauge rebound_oldest_photo_seconds [environment];
        /// Jobs that have not ended
        Gauge rebound_environment_jobs [environment];
        /// Machines that were bought for the environment
        Gauge rebound_environment_machines [environment, region];
        /// What the environment's machines cost an hour
        Gauge rebound_environment_usd_an_hour [environment, region];
        /// Spent in this day (UTC)
        Gauge rebound_environment_spent_today_usd [environment];
        /// Reports that wait to be sent
        Gauge rebound_reports_undelivered [environment];
        /// Age of the oldest report that waits to be sent; only 2 000 are searched
        Gauge rebound_oldest_undelivered_seconds [environment];
        /// When the first valid token of a program expires, since 1970
        Gauge rebound_token_expires_seconds [environment];
        /// For how long the cluster has run since a server last sent a backup to its end; infinite if none has at
        /// cluster version 9. It survives failovers and restarts
        Gauge rebound_backup_age_seconds;
        /// Photos `waiting` and `given`, in all environments
        Gauge rebound_tasks [state];
        /// Most photos that may wait
        Gauge rebound_tasks_waiting_max;
        /// Age of the oldest job that waits
        Gauge rebound_oldest_job_seconds;
        /// Bytes kept for jobs that have not ended
        Gauge rebound_open_bytes;
        /// Most bytes that may be kept for jobs that have not ended
        Gauge rebound_open_bytes_max;
        /// Live workers
        Gauge rebound_workers;
        /// Live workers in a region
        Gauge rebound_region_workers [region];
        /// Machines, and those that open launches may still give
        Gauge rebound_machines;
        /// The most that machines and open launches can cost an hour
        Gauge rebound_machines_usd_an_hour;
        /// Spent in this `hour` and this `day` (UTC)
        Gauge rebound_spent_usd [in];
        /// Mean price of a running vCPU; 0 if none runs
        Gauge rebound_vcpu_usd_an_hour [market];
        /// 1 while a person has frozen launches
        Gauge rebound_frozen;
        /// 1 while a brake stops launches
        Gauge rebound_braked;
        /// 1 while photos will be late and no machine may be bought
        Gauge rebound_short;
        /// Regions, zones, families and other parts of the cloud that are avoided after a failure
        Gauge rebound_parts_avoided;
        /// The verdict of `rebound check`: 0 for OK, 1 for WARNING, 2 for CRITICAL. Only the leader has it
        Gauge rebound_alarm_level;
        /// 1 for each limit that is `full`, each `quota`, `disk` or `memory` from 80 % on, `settings` that differ
        /// between servers, `failures`, and each `risk`. A series goes when its alarm ends
        Gauge rebound_alarm [kind, name, environment, servers];
    }

    /// Every server counts these as it applies the log, also when it catches up. Take the leader's rate, and no sum.
    "The cluster's events" {
        /// Jobs opened
        Counter rebound_jobs_opened_total;
        /// Jobs `done` or `cancelled`
        Counter rebound_jobs_ended_total [how];
        /// Results that are at their job's destination
        Counter rebound_results_written_total;
        /// Jobs deleted after their retention
        Counter rebound_jobs_deleted_total;
        /// Idempotency keys forgotten
        Counter rebound_keys_forgotten_total;
        /// Photos submitted
        Counter rebound_tasks_queued_total;
        /// Photos given to workers
        Counter rebound_tasks_given_total;
        /// Photos moved to a worker that finishes them sooner
        Counter rebound_tasks_regiven_total;
        /// Attempts without a result, after which the photo waits again
        Counter rebound_tasks_requeued_total [cause];
        /// Photos that had not ended when the leader marked their deadline as passed
        Counter rebound_tasks_late_total;
        /// Late photos that were dropped while they waited
        Counter rebound_tasks_dropped_total;
        /// Photos that `succeeded` or `failed`
        Counter rebound_results_recorded_total [outcome];
        /// Reported results that did not count
        Counter rebound_results_refused_total [verdict];
        /// Pieces of plans that no longer fitted
        Counter rebound_pieces_dropped_total;
        /// Revisions of reports stored
        Counter rebound_reports_written_total;
        /// Reports `delivered` or `given up`
        Counter rebound_reports_sent_total [outcome];
        /// Sessions of workers begun
        Counter rebound_workers_joined_total;
        /// Workers that were `lost` or `left`
        Counter rebound_workers_ended_total [how];
        /// Certificates ordered
        Counter rebound_certificates_total;
        /// Launches committed
        Counter rebound_launches_total;
        /// Machines that launches asked for
        Counter rebound_machines_wanted_total;
        /// Machines that launches gave
        Counter rebound_machines_started_total;
        /// Machines that the cluster `ended`, that EC2 `reclaimed`, or that went `by_itself`
        Counter rebound_machines_ended_total [how];
        /// What ended machines cost, in millionths of a dollar
        Counter rebound_machines_paid_microusd_total;
        /// Spares `started` or `stopped`
        Counter rebound_spares_total [what];
    }

    /// Other servers show 0, old values or nothing.
    "The leader's work" {
        /// Workers on which photos fail that succeed elsewhere, or whose spool is full
        Gauge rebound_workers_unhealthy;
        /// The leader's wall clock minus the cluster's clock
        Gauge rebound_clock_offset_seconds;
        /// Photos that will be late because of a cap, by the cap that is reached first
        Gauge rebound_capped_photos [cap];
        /// What the machines would cost that caps keep the policy from buying
        Gauge rebound_capped_usd_an_hour;
        /// Calls of the cloud
        Counter rebound_cloud_calls_total [call, outcome];
        /// How long a call of the cloud took
        Histogram rebound_cloud_call_seconds [call];
        /// Messages of the queues that announce photos, by what became of them
        Counter rebound_queue_messages_total [what];
        /// Batches of metrics that CloudWatch has `taken`, or that were `dropped`
        Counter rebound_cloudwatch_calls_total [outcome];
        /// Like `rebound_files_lacking_copies`, for uploaded photos
        Gauge rebound_uploads_lacking_copies;
        /// Files that fewer than two answering servers had at the last sweep; `NaN` while it counts anew. It should be
        /// 0
        Gauge rebound_files_lacking_copies;
        /// Revisions of reports, catalogues and other documents that the leader could not read. The log names them
        Gauge rebound_documents_damaged;
        /// Photos, pictures and files of facts that the state names and the file store lacks. The log names them
        Gauge rebound_files_lost;
        /// Reports that were taken in as head office's facts
        Counter rebound_insight_visits_total;
        /// Failures to write facts or to copy them to the bucket; the log says why
        Counter rebound_insight_failures_total;
        /// Rounds in which a company's provider has not confirmed some people; the log says why
        Counter rebound_provider_failures_total;
        /// Galleries that workers have built
        Counter rebound_galleries_built_total;
        /// Pictures that workers could not use, counted for each gallery. The log and `rebound catalogue pictures list
        /// --unused` name them
        Counter rebound_pictures_left_out_total;
        /// Age of the newest state that the place has, with its files
        Gauge rebound_backup_lag_seconds [place];
        /// A failed test restore, and steps of backups that have failed for 5 minutes
        Gauge rebound_backup_failures [place];
        /// Faults that hold up a roll, a change of size or a new image. `rebound operator roll --status` names them
        Gauge rebound_roll_faults;
    }

    /// Each server has values of its own.
    "Each server" {
        /// 1 while this server leads and is ready
        Gauge rebound_leader;
        /// 1 while this server does not reach that one
        Gauge rebound_server_silent [server];
        /// Raft's term
        Gauge rebound_raft_term;
        /// The `last`, `committed` and `applied` entry
        Gauge rebound_raft_index [of];
        /// Comparisons with another server's state; `different` is a fault
        Counter rebound_digests_compared_total [server, result];
        /// Messages dropped because the queue to that server was full
        Counter rebound_peer_messages_dropped_total [peer];
        /// Connections refused because another process has that server's id
        Counter rebound_peer_twins_total [server];
        /// When this server's certificate expires, since 1970
        Gauge rebound_certificate_expires_seconds;
        /// When the first authority that this server trusts expires, since 1970
        Gauge rebound_authority_expires_seconds;
        /// 1 while spot prices are heard and believed; else the last good ones stand in, then those on demand
        Gauge rebound_prices_believed;
        /// Calls and connections refused
        Counter rebound_calls_refused_total [kind];
        /// 1 while this server refuses requests under overload
        Gauge rebound_shedding;
        /// Requests refused under overload
        Counter rebound_shed_total [why];
        /// Open streams of agents
        Gauge rebound_streams;
        /// Connections of agents, with a stream or on standby
        Gauge rebound_agent_connections;
        /// Open connections of the web listener
        Gauge rebound_web_connections;
        /// Connections beyond the web listener's limits
        Counter rebound_web_connections_refused_total;
        /// HTTP requests answered
        Counter rebound_web_requests_total [route, status];
        /// Time from a request to the replica's answer
        Histogram rebound_ask_seconds;
        /// Items in an internal queue
        Gauge rebound_queue_depth [queue];
        /// Bytes in an internal queue
        Gauge rebound_queue_bytes [queue];
        /// How long items waited in an internal queue
        Histogram rebound_queue_wait_seconds [queue];
        /// Inputs that the replica has handled
        Counter rebound_inputs_total;
        /// Time of one call of the replica
        Histogram rebound_handle_seconds;
        /// Longest call of the replica since the server started
        Gauge rebound_handle_seconds_max;
        /// Most processor time of one call of the replica since the server started
        Gauge rebound_handle_cpu_seconds_max;
        /// Log entries written
        Counter rebound_entries_written_total;
        /// Time of one batch of writes
        Histogram rebound_store_write_seconds [synced];
        /// RocksDB's memory, by use
        Gauge rebound_store_memory_bytes [of];
        /// Visits that have left memory, and lie only on disk
        Gauge rebound_past_visits;
        /// How much of the file store's `quota_mib` this server uses
        Gauge rebound_files_bytes;
        /// Photos that this server is receiving
        Gauge rebound_uploads_arriving;
        /// Failures of the file store: `full`, `unavailable`, `damaged`, `sweep`. The log says why
        Counter rebound_file_failures_total [kind];
    }
};
