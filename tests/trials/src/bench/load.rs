//! The tasks that a benchmark submits. A task's number determines its URI, and the URI determines its expected answer.

use bytes::Bytes;
use rebound_core::limits::{APPEND_PHOTOS_MAX, TASKS_PER_JOB_MAX};
use rebound_proto::v1::Photo;
use sha2::{Digest, Sha256};

/// Number of tasks in a small job: the photos of a store visit.
pub const SMALL_TASKS: u64 = 12;
/// Number of tasks in a large job.
pub const LARGE_TASKS: u64 = TASKS_PER_JOB_MAX;

/// Length of each URI of [`Photos::Numbered`], in bytes.
const URI_BYTES: usize = 80;

/// The tasks of one job, as a range of task numbers in the load.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct JobPart {
    /// Number of the job's first task.
    pub first: u64,
    /// How many tasks the job has.
    pub count: u64,
}

/// All jobs that a run submits.
#[derive(Clone, Debug)]
pub struct Load {
    /// Small jobs, each with at most [`SMALL_TASKS`] tasks. Together they have half of all tasks.
    pub small: Vec<JobPart>,
    /// Large jobs, with the other half of all tasks.
    pub large: Vec<JobPart>,
    /// Makes the photos' URIs from the numbers of the tasks.
    pub photos: Photos,
}

/// How tasks get the URIs of their photos.
#[derive(Clone, Debug)]
pub enum Photos {
    /// Each task has its own URI, of 80 bytes.
    Numbered,
    /// All tasks have this URI.
    Same(String),
}

impl Load {
    /// A load of this many tasks, half of them in small jobs and half in large ones. The last job of each kind may be
    /// smaller.
    pub fn halves(tasks: u64, photos: Photos) -> Load {
        Load::of(tasks, LARGE_TASKS, photos)
    }

    /// Like [`Load::halves`], but with `large` tasks in each large job, at least 1.
    pub fn of(tasks: u64, large: u64, photos: Photos) -> Load {
        let half = tasks / 2;
        Load {
            small: parts(0, half, SMALL_TASKS),
            large: parts(half, tasks, large.max(1)),
            photos,
        }
    }

    /// Number of tasks in all jobs of the load.
    pub fn tasks(&self) -> u64 {
        self.small.iter().chain(&self.large).map(|part| part.count).sum()
    }

    /// Number of jobs in the load.
    pub fn jobs(&self) -> u64 {
        (self.small.len() + self.large.len()) as u64
    }
}

fn parts(from: u64, to: u64, max: u64) -> Vec<JobPart> {
    (from..to)
        .step_by(max as usize)
        .map(|first| JobPart {
            first,
            count: max.min(to - first),
        })
        .collect()
}

impl Photos {
    /// The URI of the photo of the task with this number.
    pub fn uri(&self, number: u64) -> String {
        match self {
            // This is `file:///bench/{:016x}{:016x}{:016x}/{:013}.jpg`. `format!` would take a tenth of the client's time.
            Photos::Numbered => {
                let mut uri = b"file:///bench/".to_vec();
                uri.resize(URI_BYTES, b'/');
                for (word, digits) in (1..).zip(uri[14..62].chunks_mut(16)) {
                    write_hex(
                        &mixed(number.wrapping_mul(4).wrapping_add(word)).to_be_bytes(),
                        digits,
                    );
                }
                let mut rest = number;
                for digit in uri[63..76].iter_mut().rev() {
                    (*digit, rest) = (b'0' + (rest % 10) as u8, rest / 10);
                }
                uri[76..].copy_from_slice(b".jpg");
                String::from_utf8(uri).expect("ASCII")
            }
            Photos::Same(uri) => uri.clone(),
        }
    }

    /// A job's photos from `offset` on, at most as many as one append takes.
    pub fn piece(&self, part: JobPart, offset: u64) -> Vec<Photo> {
        let count = (part.count - offset).min(APPEND_PHOTOS_MAX as u64);
        let first = part.first + offset;
        (first..first + count)
            .map(|number| Photo {
                uri: self.uri(number),
                row: String::new(),
            })
            .collect()
    }
}

/// Writes two lower-case hex digits for each byte.
fn write_hex(bytes: &[u8], digits: &mut [u8]) {
    hex::encode_to_slice(bytes, digits).expect("room for two digits a byte");
}

/// Scrambles a number (splitmix64), so that URIs compress no better than real ones.
fn mixed(number: u64) -> u64 {
    let mut z = number.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}

/// The answers that the benchmark expects.
#[derive(Clone, Debug)]
pub enum Answers {
    /// Answers of the recogniser `noop`, with this many bytes.
    Noop(usize),
    /// Answers of `noop` with this many bytes, which it cuts from this text.
    Cut(usize, Bytes),
    /// `null`, the answer for a program that prints nothing.
    Null,
}

impl Answers {
    /// True if `output` is the right answer for the photo. The expected answer is computed without the agent's code.
    pub fn is_right(&self, uri: &str, output: &Bytes) -> bool {
        match self {
            Answers::Null => output == "null",
            Answers::Noop(bytes) => output.len() == *bytes && is_chain(uri, output),
            Answers::Cut(bytes, text) => output.len() == *bytes && is_cut(uri, output, text),
        }
    }
}

/// True if `hex` is a prefix of the URI's hash chain in hex: the SHA-256 of the URI, then the SHA-256 of that digest,
/// and so on.
fn is_chain(uri: &str, hex: &[u8]) -> bool {
    let (mut digest, mut digits) = (Sha256::digest(uri.as_bytes()), [0; 64]);
    hex.chunks(64).enumerate().all(|(at, block)| {
        if at > 0 {
            digest = Sha256::digest(digest);
        }
        write_hex(&digest, &mut digits);
        digits.starts_with(block)
    })
}

/// True if `output` is the URI's SHA-256 in hex, followed by the piece of `text` that this digest chooses.
fn is_cut(uri: &str, output: &[u8], text: &[u8]) -> bool {
    let (hex, piece) = output.split_at(output.len().min(64));
    let digest = Sha256::digest(uri.as_bytes());
    let number = u32::from_be_bytes([digest[0], digest[1], digest[2], digest[3]]);
    is_chain(uri, hex) && text[number as usize % (text.len() - piece.len() + 1)..].starts_with(piece)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn half_is_small_and_half_is_large() {
        let load = Load::halves(500_000, Photos::Numbered);
        assert_eq!(
            (load.tasks(), load.small.len(), load.large.len()),
            (500_000, 20_834, 3)
        );
        assert_eq!(
            load.small.last(),
            Some(&JobPart {
                first: 249_996,
                count: 4
            })
        );
        assert_eq!(
            load.large.last(),
            Some(&JobPart {
                first: 450_000,
                count: 50_000
            })
        );
        let odd = Load::halves(3, Photos::Numbered);
        assert_eq!((odd.tasks(), odd.jobs()), (3, 2));
    }

    #[test]
    fn uris_have_their_length_and_differ() {
        for number in [0, 1, 499_999, 10_000_000] {
            assert_eq!(Photos::Numbered.uri(number).len(), 80);
        }
        let [a, b, c] = [29, 30, 31].map(mixed);
        let expected = format!("file:///bench/{a:016x}{b:016x}{c:016x}/0000000000007.jpg");
        assert_eq!(Photos::Numbered.uri(7), expected);
        let part = JobPart {
            first: 7,
            count: 2_500,
        };
        let (one, two) = (
            Photos::Numbered.piece(part, 0),
            Photos::Numbered.piece(part, 2_000),
        );
        assert_eq!((one.len(), two.len()), (2_000, 500));
        assert_eq!(two[0].uri, Photos::Numbered.uri(2_007));
    }

    #[test]
    fn right_answers_are_known_from_wrong_ones() {
        // `first` is the output of `printf file:///a | sha256sum`. `long` adds the first 8 bytes of the next digest in
        // the chain, which is the SHA-256 of the 32 bytes of `first`.
        let first = "49f9160320a550b553674d8f187473b19e1860dc993baa6b556069a4c195c652";
        let answers = Answers::Noop(64);
        assert!(answers.is_right("file:///a", &first.into()));
        assert!(!answers.is_right("file:///b", &first.into()));
        assert!(!answers.is_right("file:///a", &first[..63].to_owned().into()));
        let long = format!("{first}7640368d07066ba4");
        assert!(Answers::Noop(80).is_right("file:///a", &long.clone().into()));
        assert!(!Answers::Noop(80).is_right("file:///a", &format!("{}0", &long[..79]).into()));
        // The text has four places for a piece, and the digest's fourth byte is 3.
        let cut = Answers::Cut(66, "abcde".into());
        assert!(cut.is_right("file:///a", &format!("{first}de").into()));
        assert!(!cut.is_right("file:///a", &format!("{first}cd").into()));
        assert!(Answers::Null.is_right("file:///a", &"null".into()));
    }
}
