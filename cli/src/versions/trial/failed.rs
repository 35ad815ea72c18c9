//! What the log of a failed trial means. Start with [`Failed`].

use rebound_agent_protocol::process::LoadError;
use rebound_console::output::Out;

/// Words of programs that find no network, in lower case.
const NO_NETWORK: &[&str] = &[
    "name resolution",
    "service not known",
    "could not resolve",
    "no such host",
    "getaddrinfo",
    "network is unreachable",
    "connection refused",
    "connectionerror",
    "couldn't connect",
    "offline",
    "localentrynotfound",
    "download failure",
];

/// Errors that no download mends.
const MISTAKES: &[&str] = &[
    "syntaxerror",
    "indentationerror",
    "taberror",
    "nameerror",
    "importerror",
    "modulenotfounderror",
    "attributeerror",
    "typeerror",
    "keyerror",
    "indexerror",
    "zerodivisionerror",
    "badphoto",
    "bwrap: ",
    "status 0 while it loaded",
    "`server.",
    "`limits.",
];

/// Words in the log, and what they usually mean. The first that fits counts.
const HINTS: [(&[&str], &str); 5] = [
    (
        &["status 0 while it loaded"],
        "A server must keep running. In Python, end the file with `serve(function)`.",
    ),
    (
        NO_NETWORK,
        "Workers have no network. Only a first load on this machine has one, and the program must then use what it has saved.",
    ),
    (
        &["modulenotfounderror", "importerror: \n"],
        "Name each package that the program needs, for example under `dependencies` at the top of its script.",
    ),
    (
        &[
            "ffmpeg",
            "c++ compiler",
            "cannot open shared object file",
            ": not found",
        ],
        "For programs and libraries of the system, write a line such as `system = [\"ffmpeg\"]` at the top of the manifest.",
    ),
    (
        &["no nvidia driver", "not compiled with cuda"],
        "A model gets a GPU with `gpus = 1` under [resources].",
    ),
];

/// How a trial has failed, here or on a worker.
pub struct Failed {
    pub why: String,
    /// The end of what the program has printed.
    pub log: String,
    /// True if it did not get as far as the photo.
    pub is_in_load: bool,
}

impl From<LoadError> for Failed {
    fn from(LoadError { message, log }: LoadError) -> Failed {
        Failed {
            why: message,
            log,
            is_in_load: true,
        }
    }
}

impl Failed {
    pub fn on_photo(why: String, log: String) -> Failed {
        Failed {
            why,
            log,
            is_in_load: false,
        }
    }

    /// This failure of a second way to start an image. If neither way loads, the user needs both logs.
    pub fn after(self, first: Failed) -> Failed {
        if !self.is_in_load || self.log == first.log {
            return self;
        }
        let log = format!("With `serve`:\n{}\nWithout it:\n{}", first.log, self.log);
        Failed { log, ..self }
    }

    fn mentions(&self, signs: &[&str]) -> bool {
        let text = [&*self.why, &self.log].join("\n").to_lowercase();
        signs.iter().any(|sign| text.contains(sign))
    }

    /// True if a network might help. Libraries hide its lack behind many errors, so an unknown one counts too. But it
    /// must not repeat a long download.
    pub fn may_need_network(&self, has_downloads: bool) -> bool {
        if has_downloads {
            self.mentions(NO_NETWORK) && !self.is_mistake()
        } else {
            self.mentions(NO_NETWORK) || !self.mentions(MISTAKES)
        }
    }

    /// True if the program has ended with a mistake of its own, whatever it has printed before.
    pub fn is_mistake(&self) -> bool {
        let last = self.log.lines().rfind(|line| !line.trim().is_empty());
        let text = [&*self.why, last.unwrap_or_default()].join("\n").to_lowercase();
        MISTAKES.iter().any(|sign| text.contains(sign))
    }

    /// Shows the log, and what it usually means.
    pub fn show(&self, out: &mut Out) {
        super::show_log(&self.log, out);
        if let Some((_, hint)) = HINTS.iter().find(|(signs, _)| self.mentions(signs)) {
            out.note(hint);
        }
    }
}
