//! Loads the bytes of a picture within limits: from a file ([`read`]), or from a URL ([`Downloader`]).

use std::collections::BTreeMap;
use std::error::Error;
use std::io::{ErrorKind, Read as _};
use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use reqwest::header::ACCEPT;
use reqwest::{Client, Response, StatusCode, Url};

use crate::Unusable;

/// Largest picture that is read, in bytes.
const BYTES_MAX: u64 = 128 << 20;
/// Longest wait for the beginning of an answer, and for each further piece.
const TIMEOUT: Duration = Duration::from_secs(10);
/// A host that was silent this many times in a row gets only a tenth of [`TIMEOUT`], until it answers again. So a dead
/// host delays an import little, and each of its URLs is still tried.
const SILENCES_MAX: u32 = 16;

/// Reads a regular file of at most 128 MiB.
///
/// # Errors
///
/// If there is no such file.
pub fn read(path: &Path) -> Result<Vec<u8>, Unusable> {
    let unreadable = |error: std::io::Error| match error.kind() {
        ErrorKind::NotFound => Unusable("does not exist".into()),
        _ => Unusable(format!("cannot be read: {error}")),
    };
    // Look before opening: opening a named pipe would wait for a writer.
    let about = std::fs::metadata(path).map_err(unreadable)?;
    if !about.is_file() {
        return Err(Unusable("is not a file".into()));
    }
    check_size(about.len())?;
    let mut bytes = Vec::new();
    let file = std::fs::File::open(path).map_err(unreadable)?;
    file.take(BYTES_MAX).read_to_end(&mut bytes).map_err(unreadable)?;
    Ok(bytes)
}

fn check_size(bytes: u64) -> Result<(), Unusable> {
    if bytes > BYTES_MAX {
        return Err(Unusable(format!(
            "has more than {} MiB: scale it down",
            BYTES_MAX >> 20
        )));
    }
    Ok(())
}

/// Downloads pictures for the person who runs the program. It follows redirects, and uses that person's proxy.
pub struct Downloader {
    client: Client,
    timeout: Duration,
    /// For each host, how many requests in a row it did not answer in time.
    silences: Mutex<BTreeMap<String, u32>>,
}

impl Downloader {
    /// # Errors
    ///
    /// If TLS cannot be set up.
    pub fn new() -> Result<Downloader, Unusable> {
        Downloader::with_timeout(TIMEOUT)
    }

    fn with_timeout(timeout: Duration) -> Result<Downloader, Unusable> {
        rebound_tls::install_crypto_provider();
        let client = Client::builder()
            .user_agent(concat!("rebound/", env!("CARGO_PKG_VERSION")))
            .build();
        Ok(Downloader {
            client: client.map_err(failed)?,
            timeout,
            silences: Mutex::default(),
        })
    }

    /// Downloads at most 128 MiB. A server that says that it is busy is asked once more.
    ///
    /// # Errors
    ///
    /// If the URL is wrong, or its answer stops. No error shows the URL.
    pub async fn get(&self, url: &str) -> Result<Vec<u8>, Unusable> {
        let url = Url::parse(url).map_err(|why| Unusable(format!("is not a URL: {why}")))?;
        if !matches!(url.scheme(), "http" | "https") {
            return Err(Unusable(
                "cannot be loaded: give a file, or a URL with http or https".into(),
            ));
        }
        let mut answer = self.request(&url).await?;
        if matches!(
            answer.status(),
            StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE
        ) {
            tokio::time::sleep(self.timeout / 10).await;
            answer = self.request(&url).await?;
        }
        if !answer.status().is_success() {
            return Err(Unusable(format!(
                "cannot be loaded: the server says {}",
                answer.status()
            )));
        }
        check_size(answer.content_length().unwrap_or(0))?;
        let mut bytes = Vec::new();
        while let Some(piece) = self.wait(&url, answer.chunk()).await? {
            bytes.extend_from_slice(&piece);
            check_size(bytes.len() as u64)?;
            self.silences().remove(url.authority());
        }
        Ok(bytes)
    }

    async fn request(&self, url: &Url) -> Result<Response, Unusable> {
        let request = self.client.get(url.clone());
        let request = request.header(ACCEPT, "image/jpeg, image/png, image/webp, */*;q=0.1");
        self.wait(url, request.send()).await
    }

    /// Waits for a host as long as it deserves.
    async fn wait<T>(
        &self,
        url: &Url,
        step: impl Future<Output = reqwest::Result<T>>,
    ) -> Result<T, Unusable> {
        let is_dead = self
            .silences()
            .get(url.authority())
            .is_some_and(|times| *times >= SILENCES_MAX);
        let patience = if is_dead { self.timeout / 10 } else { self.timeout };
        let Ok(done) = tokio::time::timeout(patience, step).await else {
            *self.silences().entry(url.authority().to_owned()).or_default() += 1;
            return Err(Unusable(format!(
                "cannot be loaded: the server was silent for {patience:?}"
            )));
        };
        done.map_err(failed)
    }

    fn silences(&self) -> MutexGuard<'_, BTreeMap<String, u32>> {
        self.silences.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Names the deepest cause, such as a refused connection.
fn failed(error: reqwest::Error) -> Unusable {
    let error = error.without_url();
    let causes = std::iter::successors(Some(&error as &dyn Error), |error| (*error).source());
    Unusable(format!("cannot be loaded: {}", causes.last().unwrap_or(&error)))
}

#[cfg(test)]
mod tests {
    use futures_util::future::join_all;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::{TcpListener, TcpStream};

    use super::*;

    /// Answers one request by its path. `/silent` gets no answer until the caller hangs up.
    async fn answer(mut stream: TcpStream) {
        let mut request = Vec::new();
        while !request.ends_with(b"\r\n\r\n")
            && stream.read_buf(&mut request).await.is_ok_and(|size| size > 0)
        {}
        let answer = match String::from_utf8_lossy(&request).split(' ').nth(1) {
            Some("/good") => "200 OK\r\ncontent-length: 2\r\nconnection: close\r\n\r\nok",
            Some("/moved") => "302 Found\r\nlocation: /good\r\nconnection: close\r\n\r\n",
            Some("/huge") => "200 OK\r\ncontent-length: 999999999\r\n\r\n",
            Some("/short") => "200 OK\r\ncontent-length: 9\r\n\r\nok",
            Some("/silent") => return drop(stream.read_buf(&mut request).await),
            _ => "404 Not Found\r\nconnection: close\r\n\r\n",
        };
        let _ = stream.write_all(format!("HTTP/1.1 {answer}").as_bytes()).await;
    }

    async fn server() -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = format!("http://{}", listener.local_addr().unwrap());
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(answer(stream));
            }
        });
        address
    }

    #[tokio::test]
    async fn a_download_is_whole_or_says_why_not() {
        let (web, server) = (Downloader::new().unwrap(), server().await);
        assert_eq!(web.get(&format!("{server}/moved")).await.unwrap(), b"ok");
        for (path, wanted) in [
            (
                "gone?key=secret",
                "cannot be loaded: the server says 404 Not Found",
            ),
            ("huge", "has more than 128 MiB"),
            ("short", "cannot be loaded: end of file"),
        ] {
            let why = web.get(&format!("{server}/{path}")).await.unwrap_err().0;
            assert!(why.starts_with(wanted) && !why.contains("secret"), "{why}");
        }
        assert!(
            web.get("s3://bucket/a.jpg")
                .await
                .unwrap_err()
                .0
                .contains("http or https")
        );
    }

    #[tokio::test]
    async fn a_silent_host_gets_less_time_until_it_answers() {
        let (mut web, server) = (
            Downloader::with_timeout(Duration::from_millis(100)).unwrap(),
            server().await,
        );
        let silent = format!("{server}/silent");
        let first = join_all((0..SILENCES_MAX).map(|_| web.get(&silent))).await;
        assert!(first[0].as_ref().unwrap_err().0.ends_with("silent for 100ms"));
        assert!(web.get(&silent).await.unwrap_err().0.ends_with("silent for 10ms"));
        web.timeout = 100 * TIMEOUT;
        assert!(web.get(&format!("{server}/good")).await.is_ok());
        web.timeout = Duration::from_millis(100);
        assert!(
            web.get(&silent)
                .await
                .unwrap_err()
                .0
                .ends_with("silent for 100ms")
        );
    }

    #[test]
    fn only_regular_files_within_the_limit_are_read() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("a.jpg");
        assert_eq!(read(&path).unwrap_err().0, "does not exist");
        assert_eq!(read(folder.path()).unwrap_err().0, "is not a file");
        std::fs::File::create(&path)
            .unwrap()
            .set_len(BYTES_MAX + 1)
            .unwrap();
        assert!(read(&path).unwrap_err().0.starts_with("has more than 128 MiB"));
    }
}
