//! Sends metrics to a stand-in for CloudWatch: one call must contain each metric once for each second.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{SocketAddr, TcpListener};
use std::sync::mpsc::{Receiver, channel};
use std::thread;
use std::time::{Duration, UNIX_EPOCH};

use rebound_aws::Access;
use rebound_cloudwatch::{CloudWatch, Metric, SECONDS, Unit, monthly_usd};

/// Starts a stand-in that answers one request with `status`. Returns its address, and a channel with the request's head
/// and body.
fn hear(status: &'static str) -> (SocketAddr, Receiver<(String, Vec<u8>)>) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = listener.local_addr().expect("it is bound");
    let (told, heard) = channel();
    thread::spawn(move || {
        let (stream, _) = listener.accept().expect("somebody comes");
        let mut reader = BufReader::new(&stream);
        let (mut head, mut length) = (String::new(), 0);
        while !head.ends_with("\r\n\r\n") {
            let begins = head.len();
            reader.read_line(&mut head).expect("a line");
            let line = head[begins..].to_ascii_lowercase();
            if let Some(bytes) = line.strip_prefix("content-length: ") {
                length = bytes.trim().parse().expect("a number");
            }
        }
        let mut body = vec![0; length];
        reader.read_exact(&mut body).expect("the body");
        // The answer's body is an empty map in CBOR.
        let answer = format!(
            "HTTP/1.1 {status}\r\nsmithy-protocol: rpc-v2-cbor\r\nContent-Type: application/cbor\r\nContent-Length: 1\r\n\r\n"
        );
        let answer = [answer.as_bytes(), &[0xa0]].concat();
        (&stream).write_all(&answer).expect("it is heard");
        told.send((head, body)).expect("the test waits");
    });
    (address, heard)
}

async fn put(status: &'static str) -> (Result<(), String>, String, Vec<u8>) {
    let (address, heard) = hear(status);
    let cloud = CloudWatch::new("eu-west-1", "Rebound", "shelves", &Access::local(address)).await;
    let figure = |name, value| Metric {
        name,
        unit: Unit::Count,
        value,
    };
    let second = |at: usize| {
        let at = Duration::from_secs(1_000_000_000 + at as u64);
        (
            UNIX_EPOCH + at,
            vec![figure("PhotosWaiting", 7.0), figure("Workers", 3.0)],
        )
    };
    let seconds: Vec<_> = (0..SECONDS).map(second).collect();
    let done = cloud.put(&seconds).await;
    let (head, body) = heard.recv_timeout(Duration::from_secs(30)).expect("it was asked");
    (done, head, body)
}

#[tokio::test]
async fn ten_seconds_are_one_call() {
    let (done, head, body) = put("200 OK").await;
    assert_eq!(done, Ok(()), "{head}");
    assert!(head.contains("PutMetricData"), "{head}");
    let times = |word: &str| {
        body.windows(word.len())
            .filter(|part| *part == word.as_bytes())
            .count()
    };
    for word in ["PhotosWaiting", "Workers"] {
        assert_eq!(times(word), SECONDS, "{word}");
    }
    assert_eq!(
        times("shelves"),
        2 * SECONDS,
        "the cluster alone tells figures apart"
    );
    assert_eq!(times("StorageResolution"), 2 * SECONDS);
}

#[tokio::test]
async fn a_refusal_is_told() {
    let (done, ..) = put("403 Forbidden").await;
    assert!(done.is_err());
}

#[test]
fn the_bill_is_known_beforehand() {
    assert_eq!(format!("{:.2}", monthly_usd(9)), "5.29");
}
