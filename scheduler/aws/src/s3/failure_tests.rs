//! Requests to an S3 that fails them.

use std::sync::{Arc, Mutex};

use bytes::Bytes;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpListener;

use super::Buckets;
use crate::{Access, AwsError};

/// The bodies of the requests that a server has got.
type Bodies = Arc<Mutex<Vec<String>>>;

/// Starts an S3 that gives these statuses and error codes in turn, and 200 after them.
async fn s3(failures: Vec<(u16, &'static str)>) -> (Buckets, Bodies) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let buckets = Buckets::new("eu-west-1", Access::local(listener.local_addr().unwrap()));
    let bodies = Bodies::default();
    let got = bodies.clone();
    tokio::spawn(async move {
        let mut failures = failures.into_iter();
        loop {
            let mut stream = BufReader::new(listener.accept().await.unwrap().0);
            let mut head = String::new();
            while stream.read_line(&mut head).await.unwrap() > "\r\n".len() {}
            let length = head
                .lines()
                .find_map(|line| line.strip_prefix("content-length: "));
            let mut body = vec![0; length.map_or(0, |bytes| bytes.parse().unwrap())];
            stream.read_exact(&mut body).await.unwrap();
            got.lock().unwrap().push(String::from_utf8(body).unwrap());
            let answer = match failures.next() {
                Some((status, code)) => {
                    format!("HTTP/1.0 {status} No\r\n\r\n<Error><Code>{code}</Code></Error>")
                }
                None => "HTTP/1.0 200 OK\r\n\r\n".to_owned(),
            };
            stream.write_all(answer.as_bytes()).await.unwrap();
        }
    });
    (buckets, bodies)
}

#[tokio::test]
async fn a_busy_s3_is_told_from_one_that_refuses() {
    for (status, code, passes) in [
        (503, "SlowDown", true),
        (400, "RequestTimeout", true),
        (0, "ThisIsNoHttp", true),
        (403, "AccessDenied", false),
        (404, "NoSuchBucket", false),
    ] {
        let (buckets, bodies) = s3(vec![(status, code); 3]).await;
        let error = buckets.download("shelf", "a").await.map(drop).unwrap_err();
        assert_eq!(
            matches!(error, AwsError::Unreachable(_)),
            passes,
            "{code}: {error}"
        );
        assert!(
            passes || bodies.lock().unwrap().len() == 1,
            "{code} was tried again"
        );
    }
}

#[tokio::test]
async fn two_failures_of_s3_fail_no_call_and_each_try_has_the_whole_content() {
    let file = std::path::PathBuf::from("Cargo.toml");
    let text = std::fs::read_to_string(&file).unwrap();
    for call in ["upload", "write", "put_once", "download", "has", "delete"] {
        let (buckets, bodies) = s3(vec![(500, "InternalError"), (503, "SlowDown")]).await;
        let content = Bytes::from(text.clone());
        let sent = match call {
            "upload" => buckets.upload("shelf", "a", &file).await.map(|()| &*text),
            "write" => buckets.write("shelf", "a", content).await.map(|()| &*text),
            "put_once" => buckets.put_once("shelf", "a", &content).await.map(|_| &*text),
            "download" => buckets.download("shelf", "a").await.map(|_| ""),
            "has" => buckets.has("shelf", "a").await.map(|_| ""),
            _ => buckets.delete("shelf", "a").await.map(|()| ""),
        };
        let sent = sent.unwrap_or_else(|error| panic!("{call}: {error}"));
        let bodies = bodies.lock().unwrap();
        let whole = bodies.iter().filter(|body| body.contains(sent));
        assert_eq!(whole.count(), 3, "{call}: {bodies:?}");
    }
}
