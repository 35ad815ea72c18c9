use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use rebound_alarms::Alarms;
use rebound_aws::Access;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

use super::*;
use crate::config::values::parse_allowed;
use crate::fetch::retry::Sources;

/// A test server. `answer` turns the path of a request into the raw HTTP/1.1 answer, after which the connection is
/// closed.
async fn serve(answer: impl Fn(&str) -> String + Send + 'static) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = listener.local_addr().expect("it is bound");
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let mut asked = vec![0; 8192];
            let read = stream.read(&mut asked).await.unwrap_or(0);
            let asked = String::from_utf8_lossy(&asked[..read]).into_owned();
            let path = asked.split(' ').nth(1).unwrap_or_default();
            let answer = answer(path);
            let _ = stream.write_all(answer.as_bytes()).await;
        }
    });
    format!("http://{address}")
}

fn ok(body: &str) -> String {
    format!(
        "HTTP/1.1 200 OK\r\nContent-Length: {}\r\nConnection: close\r\n\r\n{body}",
        body.len()
    )
}

fn status(line: &str) -> String {
    format!("HTTP/1.1 {line}\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")
}

fn web(dir: &Path, allowed: &str, max_photo: u64, max_loaded: u64) -> Downloader {
    let allowed = vec![parse_allowed(allowed).expect("a place")];
    let buckets = Arc::new(Buckets::new("eu-west-1", Access::default()));
    Downloader::open(
        Space::new(dir.to_owned(), max_photo, max_loaded),
        allowed,
        buckets,
    )
    .expect("a folder")
}

async fn load(downloader: &Downloader, uri: &str) -> Result<Download, Failure> {
    let room = downloader.space.wait(downloader.space.request()).await?;
    downloader
        .download(uri, room, &Default::default())
        .await
        .map_err(|fault| fault.failure)
}

fn files(dir: &Path) -> usize {
    std::fs::read_dir(dir).expect("the folder").count()
}

#[tokio::test]
async fn a_photo_is_in_a_file_while_it_is_held() {
    let dir = tempfile::tempdir().unwrap();
    let place = serve(|path| ok(&format!("photo {path}"))).await;
    let web = web(dir.path(), &format!("{place}/visits/"), 100, 100);
    let photo = load(&web, &format!("{place}/visits/1.jpg?sign=x")).await.unwrap();
    assert_eq!(
        std::fs::read_to_string(photo.path()).unwrap(),
        "photo /visits/1.jpg?sign=x"
    );
    drop(photo);
    assert_eq!(files(dir.path()), 0);
}

#[tokio::test]
async fn answers_have_their_causes() {
    let dir = tempfile::tempdir().unwrap();
    let place = serve(|path| match path {
        "/gone" => status("404 Not Found"),
        "/denied?sign=secret" => status("403 Forbidden"),
        "/busy" => status("503 Service Unavailable"),
        "/slowly" => status("429 Too Many Requests"),
        "/moved" => status("302 Found\r\nLocation: http://169.254.169.254/"),
        "/empty" => ok(""),
        "/large" => ok(&"x".repeat(101)),
        "/pieces" => {
            let piece = format!("50\r\n{}\r\n", "x".repeat(0x50));
            format!("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n{piece}{piece}0\r\n\r\n")
        }
        "/cut" => "HTTP/1.1 200 OK\r\nContent-Length: 50\r\n\r\nshort".to_string(),
        _ => "no HTTP at all".to_string(),
    })
    .await;
    let web = web(dir.path(), &format!("{place}/"), 100, 1000);
    let table = [
        ("/gone", Cause::Fetch, "answered 404 Not Found"),
        (
            "/denied?sign=secret",
            Cause::Input,
            "/denied answered 403 Forbidden",
        ),
        ("/busy", Cause::Fetch, "answered 503"),
        ("/slowly", Cause::Fetch, "answered 429"),
        ("/moved", Cause::Input, "redirects are not followed"),
        ("/empty", Cause::Input, "is empty"),
        (
            "/large",
            Cause::Input,
            "has 101 bytes or more; at most 100 are taken",
        ),
        ("/pieces", Cause::Input, "at most 100 are taken"),
        ("/cut", Cause::Fetch, "cannot be loaded"),
        ("/nonsense", Cause::Fetch, "cannot be loaded"),
    ];
    for (path, cause, message) in table {
        let failure = load(&web, &format!("{place}{path}")).await.unwrap_err();
        assert_eq!(failure.cause, cause, "{path}: {}", failure.message);
        assert!(failure.message.contains(message), "{path}: {}", failure.message);
        assert!(!failure.message.contains("secret"), "{}", failure.message);
    }
    assert_eq!(files(dir.path()), 0);
}

#[tokio::test]
async fn nothing_is_loaded_from_elsewhere() {
    let dir = tempfile::tempdir().unwrap();
    let web = web(dir.path(), "https://photos.example/visits/", 100, 100);
    let table = [
        ("http://photos.example/visits/1.jpg", Cause::Fetch),
        ("https://photos.example:8443/visits/1.jpg", Cause::Fetch),
        ("https://photos.example.evil.example/visits/1.jpg", Cause::Fetch),
        ("https://photos.example/other/1.jpg", Cause::Fetch),
        ("https://photos.example/visits/../other/1.jpg", Cause::Fetch),
        ("https://photos.example/visits/%2e%2e/other/1.jpg", Cause::Fetch),
        ("https://photos.example/visits/..%2Fother/1.jpg", Cause::Input),
        ("https://photos.example/visits/a%5C..%5Cother/1.jpg", Cause::Input),
        ("http://169.254.169.254/latest/meta-data/", Cause::Fetch),
        (
            "https://photos.example@169.254.169.254/visits/1.jpg",
            Cause::Input,
        ),
        ("https://:80:80/", Cause::Input),
    ];
    for (uri, cause) in table {
        assert_eq!(web.request(uri).await.unwrap_err().cause, cause, "{uri}");
    }
    for uri in [
        "https://photos.example/visits/1.jpg?a=b",
        "HTTPS://PHOTOS.example:443/visits/a/b.jpg",
    ] {
        assert!(web.request(uri).await.is_ok(), "{uri}");
    }
}

#[tokio::test]
async fn the_disk_takes_no_more_than_it_may() {
    let dir = tempfile::tempdir().unwrap();
    let place = serve(|_| ok(&"x".repeat(1500))).await;
    let web = web(dir.path(), &format!("{place}/"), 2048, 2048);
    let uri = format!("{place}/1.jpg");
    let first = load(&web, &uri).await.unwrap();
    let second = load(&web, &uri);
    tokio::pin!(second);
    let early = tokio::time::timeout(Duration::from_millis(100), &mut second).await;
    assert!(early.is_err(), "there is room for one of them only");
    drop(first);
    let waited = Instant::now();
    second.await.expect("there is room again");
    assert!(waited.elapsed() < READ_TIMEOUT);
}

#[tokio::test]
async fn room_is_had_in_the_order_of_asking() {
    let dir = tempfile::tempdir().unwrap();
    let place = serve(|_| ok(&"x".repeat(1500))).await;
    let web = web(dir.path(), &format!("{place}/"), 2048, 2048);
    let uri = format!("{place}/1.jpg");
    let (first, second, third) = (web.space.request(), web.space.request(), web.space.request());
    // The space is granted in the order of the requests, even if the third one is awaited first.
    let (third, second) = (web.space.wait(third), web.space.wait(second));
    tokio::pin!(third, second);
    let held = web
        .download(&uri, web.space.wait(first).await.unwrap(), &Default::default())
        .await
        .unwrap();
    let early = tokio::time::timeout(Duration::from_millis(50), &mut third).await;
    assert!(early.is_err());
    drop(held);
    let early = tokio::time::timeout(Duration::from_millis(50), &mut third).await;
    assert!(early.is_err(), "the second's room is not the third's");
    drop(second.await.unwrap());
    assert!(third.await.is_ok());
}

#[test]
fn places_are_beginnings_of_urls() {
    let table = [
        ("photos.example/", "is not a URL"),
        (
            "ftp://photos.example/",
            "does not begin with http://, https:// or s3:// and a name",
        ),
        ("https://user@photos.example/", "has a user name in it"),
        ("https://photos.example/?a", "has a query or a fragment"),
        ("https://photos.example/visits", "does not end with /"),
    ];
    for (text, why) in table {
        let message = parse_allowed(text).unwrap_err();
        assert!(message.contains(why), "{text}: {message}");
    }
    assert!(
        parse_allowed("https://photos.example").is_ok(),
        "a host alone ends with / by itself"
    );
}

#[test]
fn web_uris_are_told_from_others() {
    assert!(is_web("https://a/") && is_web("HTTP://a/"));
    assert!(!is_web("file:///http://a") && !is_web("http:/a") && !is_web("é"));
    assert_eq!(redacted("https://a/b?sign=x#y"), "https://a/b");
    assert_eq!(redacted(&"é".repeat(200)).len(), SHOWN_BYTES);
}

#[tokio::test]
async fn objects_are_asked_for_with_a_signature_and_where_their_bucket_is() {
    let dir = tempfile::tempdir().unwrap();
    // A fake S3 server with path-style URLs: each path starts with the bucket's name. The server refuses a request that
    // is signed for the wrong region, and names the bucket's region in its response.
    let place = serve(|path| match path.split_once('?') {
        Some(("/shelf/visits/a%20b.jpg", query)) if query.contains("us-east-1") => ok("photo"),
        Some(("/shelf/visits/damaged.jpg", query)) if query.contains("us-east-1") => {
            // The checksum in this header does not match the body.
            ok("photo").replacen("\r\n", "\r\nx-amz-checksum-crc32: y/Q5Jg==\r\n", 1)
        }
        Some((_, query)) if query.contains("X-Amz-Signature=") => {
            "HTTP/1.1 400 Bad Request\r\nx-amz-bucket-region: us-east-1\r\nContent-Length: 0\r\nConnection: close\r\n\r\n".to_owned()
        }
        _ => status("403 Forbidden"),
    })
    .await;
    let access = Access {
        endpoint: Some(place),
        keys: Some(("id".to_owned(), "secret".to_owned())),
    };
    let allowed = vec![parse_allowed("s3://shelf/visits/").expect("a place")];
    let buckets = Arc::new(Buckets::new("eu-west-1", access));
    let downloader =
        Downloader::open(Space::new(dir.path().to_owned(), 100, 100), allowed, buckets).expect("a folder");
    let photo = load(&downloader, "s3://shelf/visits/a b.jpg").await.unwrap();
    assert_eq!(std::fs::read_to_string(photo.path()).unwrap(), "photo");
    drop(photo);
    let damaged = load(&downloader, "s3://shelf/visits/damaged.jpg")
        .await
        .unwrap_err();
    assert_eq!(damaged.cause, Cause::Fetch);
    assert!(damaged.message.contains("came damaged"), "{}", damaged.message);
    let dots = load(&downloader, "s3://shelf/visits/../other/a.jpg")
        .await
        .unwrap_err();
    assert_eq!(dots.cause, Cause::Input);
    for other in ["s3://shelf/other/a.jpg", "s3://other/visits/a.jpg"] {
        let failure = load(&downloader, other).await.unwrap_err();
        assert_eq!(failure.cause, Cause::Fetch);
        assert!(failure.message.contains("--allow-url"), "{}", failure.message);
    }
    let failure = load(&downloader, "s3://shelf/visits/gone.jpg").await.unwrap_err();
    assert!(!failure.message.contains("Signature"), "{}", failure.message);
}

fn s3_error(line: &str, body: &str) -> String {
    ok(body).replacen("200 OK", line, 1)
}

/// A downloader for the bucket `shelf` at a fake S3.
fn bucket_at(dir: &Path, place: String) -> Downloader {
    let access = Access {
        endpoint: Some(place),
        keys: Some(("id".to_owned(), "secret".to_owned())),
    };
    let allowed = vec![parse_allowed("s3://shelf/").expect("a place")];
    let buckets = Arc::new(Buckets::new("eu-west-1", access));
    Downloader::open(Space::new(dir.to_owned(), 100, 100_000), allowed, buckets).expect("a folder")
}

#[tokio::test]
async fn all_requests_that_went_to_the_wrong_region_are_repeated() {
    for moved in [
        status("301 Moved Permanently\r\nx-amz-bucket-region: ap-south-1"),
        s3_error("400 Bad Request", "<Error><Region>ap-south-1</Region></Error>"),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let place = serve(move |path| {
            if path.contains("ap-south-1") {
                ok("photo")
            } else {
                moved.clone()
            }
        });
        let web = bucket_at(dir.path(), place.await);
        let loads = (0..16).map(|_| load(&web, "s3://shelf/a.jpg"));
        for loaded in futures_util::future::join_all(loads).await {
            loaded.unwrap();
        }
    }
}

#[tokio::test]
async fn a_refusal_of_s3_shows_its_code_and_nothing_else_of_the_answer() {
    let dir = tempfile::tempdir().unwrap();
    let body =
        "<Error><Code>KMS.DisabledException</Code><SignatureProvided>secret</SignatureProvided></Error>";
    let web = bucket_at(dir.path(), serve(|_| s3_error("400 Bad Request", body)).await);
    let message = load(&web, "s3://shelf/a.jpg").await.unwrap_err().message;
    assert!(
        message.contains("(KMS.DisabledException)") && !message.contains("secret"),
        "{message}"
    );
}

/// Loads a photo with a URL of 4 KiB from a server that gives these answers in turn, and then the last one for ever.
/// Also returns whether the photo was delayed.
async fn patiently(answers: Vec<String>, patience: Duration) -> (Result<Download, Failure>, bool) {
    let (dir, asked) = (tempfile::tempdir().unwrap(), AtomicUsize::new(0));
    let place =
        serve(move |_| answers[asked.fetch_add(1, Ordering::Relaxed).min(answers.len() - 1)].clone()).await;
    let sources = Sources::new(
        web(dir.path(), &format!("{place}/"), 100, 100),
        patience,
        Alarms::default(),
    );
    let uri = format!("{:s<4096}", format!("{place}/1.jpg?sign=secret"));
    let mut is_delayed = false;
    let loaded = sources
        .load(&uri, sources.web.space.request(), async { is_delayed = true })
        .await;
    (loaded, is_delayed)
}

const MINUTE: Duration = Duration::from_secs(60);

#[tokio::test]
async fn a_passing_fault_only_delays_a_photo() {
    let cut = "HTTP/1.1 200 OK\r\nContent-Length: 50\r\n\r\nshort".to_owned();
    let faults = ["500 Oops", "502 Bad Gateway", "503 Busy", "429 Slow Down"].map(status);
    let faults = faults.into_iter().chain([cut, String::new()]);
    let loads = faults.map(|fault| patiently(vec![fault.clone(), fault, ok("photo")], MINUTE));
    for (loaded, is_delayed) in futures_util::future::join_all(loads).await {
        assert!(loaded.is_ok() && is_delayed, "{loaded:?}");
    }
    for lasting in ["404 Not Found", "403 Forbidden"] {
        let (loaded, is_delayed) = patiently(vec![status(lasting), ok("photo")], MINUTE).await;
        assert!(loaded.is_err() && !is_delayed, "{lasting}");
    }
}

#[tokio::test]
async fn a_source_gets_the_pause_that_it_asks_for_until_patience_ends() {
    let begun = Instant::now();
    let busy = |seconds: u64| status(&format!("503 Busy\r\nRetry-After: {seconds}"));
    assert!(patiently(vec![busy(1), ok("photo")], MINUTE).await.0.is_ok());
    assert!(begun.elapsed() >= Duration::from_secs(1));
    let failure = patiently(vec![busy(u64::MAX)], Duration::from_millis(100))
        .await
        .0
        .unwrap_err();
    assert_eq!(failure.cause, Cause::Source);
    assert!(
        failure.message.contains("/1.jpg answered 503"),
        "{}",
        failure.message
    );
}

#[tokio::test]
async fn a_photo_gets_the_blame_only_while_its_source_gives_another() {
    static IS_DOWN: std::sync::atomic::AtomicBool = std::sync::atomic::AtomicBool::new(false);
    let place = serve(|path| {
        match (
            path.contains("good") && !IS_DOWN.load(Ordering::Relaxed),
            path.contains("forbidden"),
        ) {
            (true, _) => ok("photo"),
            (false, true) => status("403 Forbidden"),
            (false, false) => status("503 Busy"),
        }
    });
    let dir = tempfile::tempdir().unwrap();
    let sources = Sources::new(
        bucket_at(dir.path(), place.await),
        Duration::from_millis(100),
        Alarms::default(),
    );
    let cause = async |key: &str| {
        let uri = format!("s3://shelf/{key}");
        let loaded = sources.load(&uri, sources.web.space.request(), async {}).await;
        loaded.err().map(|failure| failure.cause)
    };
    for (key, when_down) in [("busy", Cause::Source), ("forbidden", Cause::Denied)] {
        IS_DOWN.store(false, Ordering::Relaxed);
        assert_eq!(cause(&format!("good-{key}")).await, None);
        assert_eq!(cause(key).await, Some(Cause::Fetch));
        IS_DOWN.store(true, Ordering::Relaxed);
        assert_eq!(cause(key).await, Some(when_down));
    }
}
