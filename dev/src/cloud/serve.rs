//! Serves the local cloud over HTTP on loopback. Servers use it to call the cloud and to read prices and the bill. Each
//! machine has a metadata service (IMDSv2) below `/machines/ID/`.

use std::time::Duration;

use bytes::Bytes;
use http::{Method, Request, Response, StatusCode};
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use rebound_core::cloud::{CloudCall, CloudOutcome};
use rebound_core::types::{InstanceId, Time};
use rebound_local_ec2 as ec2;
use tokio::net::TcpListener;

use super::{LaunchStage, LocalCloud};

/// Largest body of a request, in bytes.
const CALL_BYTES_MAX: usize = 1 << 20;
/// Longest wait for the headers of a request.
const HEAD_TIMEOUT: Duration = Duration::from_secs(30);
/// Pause after an error while accepting a connection.
const ACCEPT_AGAIN: Duration = Duration::from_millis(50);
/// The path at which a machine's metadata service shows an interruption notice.
const ACTION: &str = "latest/meta-data/spot/instance-action";
/// The path at which a machine's metadata service shows a rebalance recommendation.
const REBALANCE: &str = "latest/meta-data/events/recommendations/rebalance";
const TOKEN: &str = "x-aws-ec2-metadata-token";

/// Answers HTTP requests until the cloud is stopped.
pub(super) async fn serve(cloud: LocalCloud, listener: TcpListener) {
    let mut stop = cloud.stop.clone();
    loop {
        let accepted = tokio::select! {
            _ = stop.wait_for(|stop| *stop) => return,
            accepted = listener.accept() => accepted,
        };
        let Ok((stream, _)) = accepted else {
            // The process may be out of file descriptors. Pause, since other connections may end meanwhile.
            tokio::time::sleep(ACCEPT_AGAIN).await;
            continue;
        };
        let (cloud, mut stop) = (cloud.clone(), stop.clone());
        tokio::spawn(async move {
            let service = service_fn(move |request| {
                let cloud = cloud.clone();
                async move { Ok::<_, !>(answer(&cloud, request).await) }
            });
            let mut builder = hyper::server::conn::http1::Builder::new();
            builder.timer(TokioTimer::new()).header_read_timeout(HEAD_TIMEOUT);
            tokio::select! {
                _ = stop.wait_for(|stop| *stop) => {}
                _ = builder.serve_connection(TokioIo::new(stream), service) => {}
            }
        });
    }
}

async fn answer(cloud: &LocalCloud, request: Request<Incoming>) -> Response<Full<Bytes>> {
    let path = request.uri().path().to_owned();
    let machine = path
        .strip_prefix("/machines/")
        .and_then(|rest| rest.split_once('/'));
    match (request.method(), path.as_str(), machine) {
        (&Method::POST, "/call", _) => call(cloud, request).await,
        (&Method::POST, "/", _) => as_ec2(cloud, request).await,
        (&Method::GET, "/bill", _) => bill(cloud),
        (&Method::GET, "/prices", _) => prices(cloud, request.uri().query().unwrap_or_default()),
        (method, _, Some((id, rest))) => {
            let has_token = request.headers().contains_key(TOKEN);
            metadata(cloud, method, &InstanceId(id.to_owned()), rest, has_token)
        }
        _ => text(StatusCode::NOT_FOUND, "no such path"),
    }
}

async fn call(cloud: &LocalCloud, request: Request<Incoming>) -> Response<Full<Bytes>> {
    let body = match Limited::new(request.into_body(), CALL_BYTES_MAX).collect().await {
        Ok(body) => body.to_bytes(),
        Err(error) => return text(StatusCode::BAD_REQUEST, &error.to_string()),
    };
    let call: CloudCall = match serde_json::from_slice(&body) {
        Ok(call) => call,
        Err(error) => return text(StatusCode::BAD_REQUEST, &error.to_string()),
    };
    let outcome = match done(cloud, &call).await {
        Ok(outcome) => outcome,
        Err(lost) => return text(StatusCode::SERVICE_UNAVAILABLE, lost),
    };
    match serde_json::to_vec(&outcome) {
        Ok(outcome) => Response::new(Full::new(outcome.into())),
        Err(error) => text(StatusCode::INTERNAL_SERVER_ERROR, &error.to_string()),
    }
}

/// Carries out a call from the cluster to the cloud. A `Trap` may hold up a launch call, so that the leader can be
/// killed in the middle of the call. Such a call returns an error instead of the outcome.
async fn done(cloud: &LocalCloud, call: &CloudCall) -> Result<CloudOutcome, &'static str> {
    let trap = cloud
        .trap
        .as_ref()
        .and_then(|trap| Some((trap, trap.stage(call)?)));
    if let Some((trap, LaunchStage::Uncalled)) = trap {
        trap.block(LaunchStage::Uncalled).await;
        return Err("nothing was done");
    }
    let outcome = cloud.call(call);
    if let Some((trap, moment)) = trap {
        trap.block(moment).await;
        return Err("the answer is lost");
    }
    Ok(outcome)
}

/// Answers a request in the format of EC2's API.
async fn as_ec2(cloud: &LocalCloud, request: Request<Incoming>) -> Response<Full<Bytes>> {
    let signed = request.headers().get(http::header::AUTHORIZATION);
    let signed = signed.and_then(|signed| ec2::region(signed.to_str().ok()?));
    let Some(region) = signed.map(str::to_owned) else {
        return text(
            StatusCode::UNAUTHORIZED,
            &ec2::refusal("AuthFailure", "the request is not signed"),
        );
    };
    let body = match Limited::new(request.into_body(), CALL_BYTES_MAX).collect().await {
        Ok(body) => body.to_bytes(),
        Err(error) => return text(StatusCode::BAD_REQUEST, &error.to_string()),
    };
    let asked = ec2::fields(&String::from_utf8_lossy(&body));
    let answered = match ec2::call((&cloud.market(), &cloud.catalogue), &region, &asked) {
        Ok(Some(call)) => match done(cloud, &call).await {
            Ok(outcome) => ec2::answer(&asked, &outcome),
            Err(lost) => return text(StatusCode::SERVICE_UNAVAILABLE, lost),
        },
        Ok(None) => ec2::describe((&cloud.market(), cloud.clock.now()), &region, &asked),
        Err(refusal) => Err(refusal),
    };
    match answered {
        Ok(answer) => text(StatusCode::OK, &answer),
        Err((status, code, words)) => text(status, &ec2::refusal(code, &words)),
    }
}

fn prices(cloud: &LocalCloud, query: &str) -> Response<Full<Bytes>> {
    let since = query.strip_prefix("since=").and_then(|since| since.parse().ok());
    match since {
        Some(since) => {
            let now = cloud.clock.now();
            let first = now.0.saturating_sub(rebound_pricer::tracker::RECENT_WINDOW);
            let csv = cloud.market().csv(Time(first.max(since)), now);
            Response::new(Full::new(csv.into()))
        }
        None => text(StatusCode::BAD_REQUEST, "since: write µs since 1970"),
    }
}

fn bill(cloud: &LocalCloud) -> Response<Full<Bytes>> {
    let hours = cloud.bill(rebound_core::limits::BILL_HOURS);
    match serde_json::to_vec(&hours) {
        Ok(hours) => Response::new(Full::new(hours.into())),
        Err(error) => text(StatusCode::INTERNAL_SERVER_ERROR, &error.to_string()),
    }
}

pub(super) fn metadata(
    cloud: &LocalCloud,
    method: &Method,
    id: &InstanceId,
    path: &str,
    has_token: bool,
) -> Response<Full<Bytes>> {
    let (notice, at_risk) = match cloud.lock().hosts.get(id) {
        Some(host) => (host.notice, host.at_risk),
        None => return text(StatusCode::NOT_FOUND, "no such machine"),
    };
    match (method, path) {
        (&Method::PUT, "latest/api/token") => text(StatusCode::OK, &format!("token-of-{id}")),
        (&Method::GET, _) if !has_token => text(StatusCode::UNAUTHORIZED, "no token"),
        (&Method::GET, ACTION) => match notice {
            Some(real) => text(
                StatusCode::OK,
                &format!(r#"{{"action": "terminate", "time": "{}"}}"#, timestamp(real)),
            ),
            None => text(StatusCode::NOT_FOUND, "nothing is to come"),
        },
        (&Method::GET, REBALANCE) if at_risk => {
            let now = timestamp(cloud.clock.real_at(cloud.clock.now()));
            text(StatusCode::OK, &format!(r#"{{"noticeTime": "{now}"}}"#))
        }
        _ => text(StatusCode::NOT_FOUND, "no such path"),
    }
}

/// Formats µs since 1970 as EC2's metadata service does, but with milliseconds.
fn timestamp(us: u64) -> String {
    let at = jiff::Timestamp::from_microsecond(i64::try_from(us).unwrap_or(i64::MAX))
        .unwrap_or(jiff::Timestamp::MAX);
    at.strftime("%Y-%m-%dT%H:%M:%S.%3fZ").to_string()
}

fn text(status: StatusCode, words: &str) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::new(Bytes::from(words.to_owned())));
    *response.status_mut() = status;
    response
}
