//! A queue for tests that answers like SQS. It shows a received message again after two seconds unless it was deleted,
//! however long the reader asked to hide it. So a test need not wait long for the messages of dead readers, and living
//! readers may get a message twice.
//!
//! The protocol is AWS JSON 1.0, as described in
//! <https://docs.aws.amazon.com/AWSSimpleQueueService/latest/APIReference/>.

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

/// How long a message stays hidden after it was received.
const HIDDEN: Duration = Duration::from_secs(2);
/// Longest time that a request waits for messages, whatever time it asks for.
const WAIT: Duration = Duration::from_secs(1);

/// A server with any number of message queues. It runs until the process ends.
pub struct Queue {
    /// The address where the server listens.
    pub address: SocketAddr,
    state: Arc<State>,
}

#[derive(Default)]
struct State {
    messages: Mutex<Messages>,
    came: Condvar,
}

#[derive(Default)]
struct Messages {
    /// Each message by its number: the URL of its queue, its body, and when receivers see it next.
    all: BTreeMap<u64, (String, String, Instant)>,
    next: u64,
    taken: u64,
}

impl Queue {
    /// Starts a server whose queues are empty.
    pub fn start() -> Queue {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let address = listener.local_addr().expect("it is bound");
        let state = Arc::<State>::default();
        let shared = state.clone();
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let state = shared.clone();
                thread::spawn(move || while answer(&stream, &state).is_some() {});
            }
        });
        Queue { address, state }
    }

    /// The URL of the queue with this name.
    pub fn url(&self, name: &str) -> String {
        format!("http://{}/1/{name}", self.address)
    }

    /// Adds a message to the queue with this name.
    pub fn send(&self, name: &str, body: &str) {
        self.state.send(self.url(name), body.to_owned());
    }

    /// The bodies of all messages in the queue with this name, including hidden ones.
    pub fn bodies(&self, name: &str) -> Vec<String> {
        let url = self.url(name);
        let messages = self.state.lock();
        let own = messages.all.values().filter(|(of, ..)| *of == url);
        own.map(|(_, body, _)| body.clone()).collect()
    }

    /// The number of messages in the queue with this name, including hidden ones.
    pub fn len(&self, name: &str) -> usize {
        let url = self.url(name);
        let messages = self.state.lock();
        messages.all.values().filter(|(of, ..)| *of == url).count()
    }

    /// The number of deliveries to readers so far. A message that was received twice counts twice.
    pub fn taken(&self) -> u64 {
        self.state.lock().taken
    }
}

impl State {
    fn lock(&self) -> MutexGuard<'_, Messages> {
        self.messages.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn send(&self, url: String, body: String) {
        let mut messages = self.lock();
        messages.next += 1;
        let number = messages.next;
        messages.all.insert(number, (url, body, Instant::now()));
        self.came.notify_all();
    }

    fn take(&self, url: &str, max: usize) -> Vec<Value> {
        let shown = |messages: &Messages, now: Instant| -> Vec<u64> {
            let own = messages
                .all
                .iter()
                .filter(|(_, (of, _, at))| of == url && *at <= now);
            own.map(|(number, _)| *number).take(max).collect()
        };
        let none = |messages: &mut Messages| shown(messages, Instant::now()).is_empty();
        let waited = self.came.wait_timeout_while(self.lock(), WAIT, none);
        let (mut messages, _) = waited.unwrap_or_else(PoisonError::into_inner);
        let now = Instant::now();
        let mut taken = Vec::new();
        for number in shown(&messages, now) {
            if let Some((_, body, at)) = messages.all.get_mut(&number) {
                *at = now + HIDDEN;
                taken.push(json!({"MessageId": number.to_string(), "ReceiptHandle": number.to_string(), "Body": body}));
            }
        }
        messages.taken += taken.len() as u64;
        taken
    }
}

/// Answers one HTTP request. Returns `None` if the connection has ended or the request cannot be read.
fn answer(stream: &TcpStream, state: &State) -> Option<()> {
    let mut reader = BufReader::new(stream);
    let (mut action, mut length) = (String::new(), 0);
    loop {
        let mut line = String::new();
        if reader.read_line(&mut line).ok()? == 0 {
            return None;
        }
        match line.trim_end().split_once(": ") {
            Some((name, value)) if name.eq_ignore_ascii_case("x-amz-target") => action = value.to_owned(),
            Some((name, value)) if name.eq_ignore_ascii_case("content-length") => {
                length = value.parse().ok()?
            }
            _ if line.trim_end().is_empty() => break,
            _ => {}
        }
    }
    let mut body = vec![0; length];
    reader.read_exact(&mut body).ok()?;
    let asked: Value = serde_json::from_slice(&body).ok()?;
    let answer = act(&action, &asked, state).to_string();
    let head = format!(
        "HTTP/1.1 200 OK\r\nContent-Type: application/x-amz-json-1.0\r\nContent-Length: {}\r\n\r\n",
        answer.len()
    );
    let mut stream = stream;
    stream.write_all((head + &answer).as_bytes()).ok()
}

fn act(action: &str, asked: &Value, state: &State) -> Value {
    let url = asked["QueueUrl"].as_str().unwrap_or_default();
    match action.trim_start_matches("AmazonSQS.") {
        "ReceiveMessage" => {
            let max = asked["MaxNumberOfMessages"].as_u64().unwrap_or(1);
            json!({"Messages": state.take(url, max as usize)})
        }
        "SendMessage" => {
            let body = asked["MessageBody"].as_str().unwrap_or_default();
            state.send(url.to_owned(), body.to_owned());
            json!({"MessageId": "1", "MD5OfMessageBody": ""})
        }
        "DeleteMessageBatch" => {
            let mut messages = state.lock();
            each(asked, |receipt| {
                messages.all.remove(&receipt);
            })
        }
        // Do nothing: a message is shown again after a short time anyway.
        "ChangeMessageVisibilityBatch" => each(asked, |_| {}),
        _ => json!({}),
    }
}

fn each(asked: &Value, mut act: impl FnMut(u64)) -> Value {
    let entries = asked["Entries"].as_array().cloned().unwrap_or_default();
    let done = entries.iter().map(|entry| {
        let receipt = entry["ReceiptHandle"].as_str().unwrap_or_default();
        receipt.parse().ok().map(&mut act);
        json!({"Id": entry["Id"]})
    });
    let done: Vec<Value> = done.collect();
    json!({"Successful": done, "Failed": []})
}
