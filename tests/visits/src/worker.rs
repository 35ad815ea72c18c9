//! A worker that fetches each photo from any server, and reports what is on it. It never gives up.

use bytes::Bytes;
use rebound_core::codec::agent;
use rebound_core::replica::{Answer, DesiredRun, Input, Request};
use rebound_core::types::{ClusterId, MILLISECOND, SECOND, WorkerId};
use rebound_proto::v1;
use rebound_proto::v1::agent_message::Body;
use rebound_service::backend::{Node as _, Origin};
use rebound_service::{CallContext, Claims, Principal};
use rebound_shelf_service::gallery_calls::GalleryCalls;
use rebound_tls::Who;

use crate::cluster::Machines;
use crate::files::whole;
use crate::shop::recognise;
use crate::world::{pick, wait};

const NAME: &str = "worker";

pub async fn run(machines: Machines) {
    let mut session = None;
    loop {
        wait(300 * MILLISECOND).await;
        tokio::select! {
            biased;
            _ = turn(&machines, &mut session) => {}
            () = wait(5 * SECOND) => {}
        }
    }
}

/// Connects to the leader, or reads the photos of one run.
async fn turn(machines: &Machines, session: &mut Option<(ClusterId, WorkerId)>) -> Option<()> {
    let node = machines.leader()?.node;
    let desired = node.desired.lock().unwrap().clone();
    let (Some(runs), Some((_, worker))) = (desired, session.clone()) else {
        let hello = hello(session.clone());
        if let Ok(Answer::Welcome { cluster, worker, .. }) =
            node.ask(Origin::internal("default", NAME), hello).await
        {
            *session = Some((cluster, worker));
        }
        return None;
    };
    let say = |body| {
        let message = agent::worker_message(v1::AgentMessage { body: Some(body) });
        let message = message.unwrap().unwrap();
        node.send(Input::Worker { worker, message });
    };
    say(Body::Heartbeat(v1::Heartbeat::default()));
    let run = pick(runs)?;
    let (uris, count) = (
        node.reader.uris(&run).ok()?.uris,
        (run.last - run.first + 1) as usize,
    );
    // Nothing is on photos that were not uploaded.
    let output = if uris.starts_with("s3:") {
        "{}".into()
    } else {
        recognise(&fetch(machines, &run, uris).await?)
    };
    let runs = vec![v1::ResultRun {
        job: run.job.0,
        given: run.fence.0,
        first: run.first,
        count: count as _,
        output_bytes: vec![output.len() as u32; count],
        outputs: output.repeat(count).into(),
        started_us: vec![0; count],
        took_us: vec![1_000; count],
        ..Default::default()
    }];
    say(Body::Results(v1::Results {
        runs,
        ..Default::default()
    }));
    Some(())
}

async fn fetch(machines: &Machines, run: &DesiredRun, uri: String) -> Option<Bytes> {
    let claim = Some(v1::Claim {
        worker: NAME.to_owned(),
        job: run.job.0,
        given: run.fence.0,
        lease: 0,
    });
    let call = CallContext::new(
        Principal::Holder(Who::Worker(NAME.to_owned())),
        None,
        Claims::default(),
    );
    let server = pick(machines.running())?;
    let parts = GalleryCalls(&server.shelf)
        .photo(&call, v1::WorkerPhotoRequest { claim, uri, task: 0 })
        .await;
    whole(parts.ok()?).await.ok()
}

fn hello(session: Option<(ClusterId, WorkerId)>) -> Request {
    let hello = v1::Hello {
        protocol: 1,
        name: NAME.to_owned(),
        boot_nonce: 1,
        slots: 8,
        resources: Some(v1::Resources {
            milli_cpu: 16_000,
            memory_mib: 64_000,
            gpus: 0,
        }),
        recognisers: vec![v1::RecogniserRef {
            name: "shelf".to_owned(),
            digest: Bytes::new(),
            concurrency: 0,
            resources: None,
            inputs: None,
        }],
        version: "simulated".to_owned(),
        ..Default::default()
    };
    let join = Box::new(agent::hello(&hello).unwrap().0);
    Request::Hello { join, session }
}
