//! Reads and answers as enums, for callers that do not use [`crate::query`] yet.

use std::ops::Range;

use super::{Answer, Request};
use crate::query::*;
use crate::state::cluster::audit::Span;
use crate::state::work::documents::Document;
use crate::types::*;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Read {
    Job {
        job: JobId,
        seen: EntryId,
    },
    Jobs {
        before: JobId,
        limit: u32,
        filter: JobFilter,
    },
    Results {
        job: JobId,
        first: u64,
        limit: u32,
    },
    Photos {
        job: JobId,
        task: u64,
    },
    Task {
        job: JobId,
        task: u64,
    },
    Held {
        worker: String,
        job: JobId,
        given: Index,
    },
    Workers {
        own: bool,
    },
    Settings,
    Environments,
    Members,
    Fleet,
    Forecast,
    Pools,
    Costs {
        jobs: u32,
    },
    Decisions {
        until: Option<Time>,
    },
    Policies,
    Access,
    Document {
        name: String,
        revision: u64,
        part: Option<u32>,
    },
    Upload {
        name: String,
        upload: EntryId,
    },
    Documents {
        prefix: String,
        after: String,
        limit: u32,
        unsent: bool,
    },
    Revisions {
        name: String,
    },
    Visit {
        visit: String,
    },
    Visits {
        after: String,
        limit: u32,
    },
    Audit {
        first: u64,
        limit: u32,
    },
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fetch {
    Results {
        env: EnvId,
        job: JobId,
        first: u64,
        limit: u32,
        tasks: u64,
    },
    Photos {
        env: EnvId,
        job: JobId,
        task: u64,
        tasks: u64,
    },
    Task(TaskView),
    Document {
        revision: u64,
        document: Box<Document>,
        parts: Range<u32>,
    },
    Audit {
        span: Span,
        first: u64,
        limit: u32,
    },
}

pub(super) fn typed(request: Request) -> Request {
    let (read, stale) = match request {
        Request::Read(read) => (read, false),
        Request::Stale(read) => (read, true),
        Request::Steer(command) | Request::Access(command) | Request::Document(command) => {
            return (*command)
                .clone()
                .try_into()
                .map_or(Request::Steer(command), Request::Command);
        }
        other => return other,
    };
    let query = match read {
        Read::Job { job, seen } => AnyQuery::new(GetJob { job, seen }),
        Read::Jobs {
            before,
            limit,
            filter,
        } => AnyQuery::new(ListJobs {
            before,
            limit,
            filter,
        }),
        Read::Results { job, first, limit } => AnyQuery::new(GetResults { job, first, limit }),
        Read::Photos { job, task } => AnyQuery::new(GetPhotos { job, task }),
        Read::Task { job, task } => AnyQuery::new(GetTask { job, task }),
        Read::Held { worker, job, given } => AnyQuery::new(GetRunOwner { worker, job, given }),
        Read::Workers { own } => AnyQuery::new(ListWorkers { own }),
        Read::Settings => AnyQuery::new(GetSettings),
        Read::Environments => AnyQuery::new(ListEnvironments),
        Read::Members => AnyQuery::new(ListMembers),
        Read::Fleet => AnyQuery::new(GetFleet),
        Read::Forecast => AnyQuery::new(GetForecast),
        Read::Pools => AnyQuery::new(GetPools),
        Read::Costs { jobs } => AnyQuery::new(GetCosts { jobs }),
        Read::Decisions { until } => AnyQuery::new(GetDecisions { until }),
        Read::Policies => AnyQuery::new(GetPolicies),
        Read::Access => AnyQuery::new(GetAccess),
        Read::Document { name, revision, part } => AnyQuery::new(GetDocument { name, revision, part }),
        Read::Upload { name, upload } => AnyQuery::new(GetUpload { name, upload }),
        Read::Documents {
            prefix,
            after,
            limit,
            unsent,
        } => AnyQuery::new(ListDocuments {
            prefix,
            after,
            limit,
            unsent,
        }),
        Read::Revisions { name } => AnyQuery::new(ListRevisions { name }),
        Read::Visit { visit } => AnyQuery::new(GetVisit {
            visit: crate::state::visits::VisitRef::Name(visit),
        }),
        Read::Visits { after, limit } => AnyQuery::new(ListVisits {
            after,
            limit,
            ..Default::default()
        }),
        Read::Audit { first, limit } => AnyQuery::new(GetAudit { first, limit }),
    };
    Request::Query { query, stale }
}

pub(super) fn untyped(answer: Answer) -> Answer {
    let Answer::Output { output, freshness } = answer else {
        return answer;
    };
    macro_rules! first_of {
        ($($value:pat_param in $type:ty => $answer:expr;)*) => {
            $(if output.get::<$type>().is_some() {
                let $value = output.take::<$type>().expect("just seen");
                $answer
            } else)* { Answer::Output { output, freshness } }
        };
    }
    let answer = first_of! {
        view in JobView => Answer::Job(Box::new(view));
        JobPage { jobs, next } in JobPage => Answer::Jobs { jobs, next };
        FetchResults { env, job, first, limit, tasks } in FetchResults => Answer::Fetch(Fetch::Results { env, job, first, limit, tasks });
        FetchPhotos { env, job, task, tasks } in FetchPhotos => Answer::Fetch(Fetch::Photos { env, job, task, tasks });
        view in TaskView => Answer::Fetch(Fetch::Task(view));
        FetchDocument { revision, document, parts } in FetchDocument => Answer::Fetch(Fetch::Document { revision, document, parts });
        FetchAudit { span, first, limit } in FetchAudit => Answer::Fetch(Fetch::Audit { span, first, limit });
        environment in String => Answer::Held { environment };
        all in Vec<WorkerView> => Answer::Workers(all);
        settings in crate::state::Settings => Answer::Settings(settings);
        all in <ListEnvironments as Query>::Output => Answer::Environments(all);
        MembersView { members, last, version } in MembersView => Answer::Members { members, last, version };
        view in FleetView => Answer::Fleet(Box::new(view));
        view in ForecastView => Answer::Forecast(Box::new(view));
        view in PoolsView => Answer::Pools(Box::new(view));
        view in CostView => Answer::Costs(Box::new(view));
        view in DecisionsView => Answer::Decisions(Box::new(view));
        view in PoliciesView => Answer::Policies(Box::new(view));
        AccessView { holders, secrets } in AccessView => Answer::Access { holders, secrets };
        all in Vec<(String, u64, Document)> => Answer::Documents(all);
        view in VisitView => Answer::Visit(Box::new(view));
        all in Vec<(String, u64, u64)> => Answer::Visits(all);
    };
    match freshness {
        None => answer,
        Some(Freshness { index, age }) => Answer::Stale {
            answer: Box::new(answer),
            index,
            age: age.map(|age| age.as_micros() as u64),
        },
    }
}
