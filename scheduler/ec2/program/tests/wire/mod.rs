//! A stand-in for AWS that returns prepared answers and records the requests, and a driver that uses it.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use http::{Request, Response};
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use percent_encoding::percent_decode_str;
use rebound_aws::Access;
use rebound_ec2::region::Region;
use rebound_ec2_program::Ec2;
use rebound_pricer::catalogue::Arch;
use tokio::net::TcpListener;

/// The AWS region of the driver that [`ec2`] returns.
pub const REGION: &str = "eu-west-1";

/// A region with two zones, and an image for one architecture.
pub fn region() -> Region {
    Region {
        name: REGION.to_owned(),
        template: "lt-0a".to_owned(),
        version: 3,
        images: [(Arch::X86, "ami-0a".to_owned())].into(),
        generation: None,
        before: None,
        subnets: [("euw1-az1", "subnet-0a"), ("euw1-az2", "subnet-0b")]
            .map(|(zone, subnet)| (zone.to_owned(), subnet.to_owned()))
            .into(),
        notices: String::new(),
        public_addresses: None,
        disk_gib: None,
        gpu: None,
    }
}

/// An EC2 driver that uses this stand-in, for a region with two zones and images for one architecture.
pub async fn ec2(wire: &Wire) -> Ec2 {
    let ec2 = Ec2::new("shelf", &[region()], &Access::local(wire.address)).await;
    ec2.expect("the table is whole")
}

/// A successful answer to `action`, in EC2's format.
pub fn said(action: &str, inner: &str) -> Answer {
    let body = format!(
        "<{action}Response xmlns=\"http://ec2.amazonaws.com/doc/2016-11-15/\">{inner}</{action}Response>"
    );
    Answer::Says(200, body)
}

/// The answer of STS, AWS's identity service: who the caller is.
pub fn caller() -> Answer {
    let who = "<Arn>arn:aws:iam::123456789012:role/servers</Arn>";
    let result = format!("<GetCallerIdentityResult>{who}</GetCallerIdentityResult>");
    Answer::Says(
        200,
        format!(
            "<GetCallerIdentityResponse xmlns=\"https://sts.amazonaws.com/doc/2011-06-15/\">{result}</GetCallerIdentityResponse>"
        ),
    )
}

/// An answer with an error, in EC2's format.
pub fn refuses(status: u16, code: &str) -> Answer {
    let body = format!(
        "<Response><Errors><Error><Code>{code}</Code><Message>no, i-1 is not known</Message></Error></Errors><RequestID>1</RequestID></Response>"
    );
    Answer::Says(status, body)
}

/// The decoded form fields of a request.
pub type Fields = BTreeMap<String, String>;

/// The stand-in's answer to one request.
pub enum Answer {
    /// An HTTP status and the body of the response.
    Says(u16, String),
    /// No answer: the stand-in closes the connection.
    Lost,
}

/// The stand-in for AWS; it ends with the test's runtime.
pub struct Wire {
    pub address: SocketAddr,
    asked: Arc<Mutex<Vec<Fields>>>,
}

impl Wire {
    pub async fn start(answers: impl IntoIterator<Item = Answer>) -> Wire {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address = listener.local_addr().expect("bound");
        let asked = Arc::new(Mutex::new(Vec::new()));
        let answers: VecDeque<Answer> = answers.into_iter().collect();
        let answers = Arc::new(Mutex::new(answers));
        let notes = asked.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let (notes, answers) = (notes.clone(), answers.clone());
                let service = service_fn(move |request| answer(request, notes.clone(), answers.clone()));
                let connection = hyper::server::conn::http1::Builder::new()
                    .serve_connection(TokioIo::new(stream), service);
                tokio::spawn(connection);
            }
        });
        Wire { address, asked }
    }

    pub fn asked(&self) -> Vec<Fields> {
        self.asked.lock().expect("no panic").clone()
    }
}

async fn answer(
    request: Request<Incoming>,
    notes: Arc<Mutex<Vec<Fields>>>,
    answers: Arc<Mutex<VecDeque<Answer>>>,
) -> Result<Response<Full<Bytes>>, std::io::Error> {
    let body = request
        .into_body()
        .collect()
        .await
        .map_err(std::io::Error::other)?;
    let text = String::from_utf8_lossy(&body.to_bytes()).into_owned();
    let decoded = |text: &str| {
        percent_decode_str(&text.replace('+', " "))
            .decode_utf8_lossy()
            .into_owned()
    };
    let field = |pair: &str| {
        let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
        (decoded(name), decoded(value))
    };
    notes
        .lock()
        .expect("no panic")
        .push(text.split('&').map(field).collect());
    match answers.lock().expect("no panic").pop_front() {
        Some(Answer::Says(status, body)) => Ok(Response::builder()
            .status(status)
            .body(Full::new(body.into()))
            .expect("a status of HTTP's")),
        Some(Answer::Lost) | None => Err(std::io::Error::other("lost")),
    }
}
