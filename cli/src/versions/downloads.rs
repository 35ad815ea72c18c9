//! What a first load borrows from the user, and which of its files become part of the version.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use indicatif::HumanBytes;
use rebound_agent_protocol::manifest::Target;
use rebound_console::output::Out;

use super::cache::Packed;
use super::tree::Tree;
use super::{Version, VersionError};

/// The variables that say how to reach a hub. Those that name folders stay out, since the sandbox has its own.
const LENT: [&str; 10] = [
    "HTTP_PROXY",
    "HTTPS_PROXY",
    "ALL_PROXY",
    "NO_PROXY",
    "HF_ENDPOINT",
    "HF_TOKEN",
    "HUGGING_FACE_HUB_TOKEN",
    "HF_HUB_DISABLE_XET",
    "HF_HUB_DOWNLOAD_TIMEOUT",
    "HF_HUB_ETAG_TIMEOUT",
];

/// Names of files and folders that hold logins, or that only that one run needed.
const LEFT_OUT: [&str; 9] = [
    "token",
    "stored_tokens",
    ".netrc",
    ".git-credentials",
    ".aws",
    ".ssh",
    "kaggle.json",
    // Python tells old compiled files by the times of their sources, and a version has no times.
    "__pycache__",
    "logs",
];
const LEFT_OUT_ENDINGS: [&str; 4] = ["log", "pid", "lock", "incomplete"];

/// Files up to this size are searched for tokens, in bytes. Larger ones are weights.
const SEARCHED_BYTES_MAX: u64 = 64 << 20;

/// A shorter text could be anywhere by chance.
const TOKEN_BYTES_MIN: usize = 8;

impl Version {
    /// The user's variables that a first load gets.
    pub(super) fn lent_variables(&self) -> BTreeMap<String, String> {
        let is_lent = |name: &str| LENT.iter().any(|lent| lent.eq_ignore_ascii_case(name));
        let own = std::env::vars_os()
            .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)));
        let mut lent = BTreeMap::from_iter(own.filter(|(name, _)| is_lent(name)));
        // Her own code would find her login outside of the sandbox too. An image would not.
        if let Some(token) = saved_token().filter(|_| self.package.user.is_none()) {
            lent.entry("HF_TOKEN".into()).or_insert(token);
        }
        // That cache would hold the weights a second time.
        lent.insert("HF_XET_CHUNK_CACHE_SIZE_BYTES".into(), "0".into());
        lent
    }

    /// Makes the files that a first load has added the version's downloads. False if none of them is worth keeping.
    pub(super) fn keep_downloads(&mut self, added: &Path, out: &mut Out) -> Result<bool, VersionError> {
        let lent = self.lent_variables();
        let secrets = lent.iter().filter_map(|(name, value)| secret_in(name, value));
        let secrets = secrets.chain(self.secrets.values().map(String::as_str));
        let secrets = Vec::from_iter(secrets.filter(|secret| secret.len() >= TOKEN_BYTES_MIN));
        let mut tree = Tree::of_root(added)?;
        tree.retain(|path, bytes| {
            let Some(bytes) = bytes else {
                return added.join(path).is_symlink() && !is_left_out(path);
            };
            let has_secret = || {
                let content = fs::read(added.join(path)).unwrap_or_default();
                secrets
                    .iter()
                    .any(|secret| memchr::memmem::find(&content, secret.as_bytes()).is_some())
            };
            let is_secret = !secrets.is_empty() && bytes <= SEARCHED_BYTES_MAX && has_secret();
            if is_secret {
                out.note(&format!(
                    "/{} has a token or a secret in it, and is left out.",
                    path.display()
                ));
            }
            !is_secret && !is_left_out(path)
        });
        let bytes = tree.bytes();
        if bytes == 0 {
            return Ok(false);
        }
        self.downloads.take().map(Packed::delete).transpose()?;
        self.downloads = Some(Packed::get(&self.downloads_key, |folder| {
            tree.pack(Target::Downloads, folder)
        })?);
        super::check_size(self.unpacked_bytes())?;
        Ok(true)
    }

    /// Says that the version has downloads, if it does.
    pub fn describe_downloads(&self, out: &mut Out) {
        if let Some(Packed { folder, layers, .. }) = &self.downloads {
            let bytes = HumanBytes(layers.iter().map(|stored| stored.layer.bytes).sum());
            out.note(&format!(
                "The version has {bytes} from its first load. To download them anew, delete {}.",
                folder.display()
            ));
        }
    }
}

fn is_left_out(path: &Path) -> bool {
    path.starts_with("run")
        || path
            .iter()
            .any(|name| LEFT_OUT.iter().any(|known| name == *known))
        || path
            .extension()
            .is_some_and(|ending| LEFT_OUT_ENDINGS.iter().any(|known| ending == *known))
}

/// The secret part of a variable: a whole token, or the password in a URL.
fn secret_in<'a>(name: &str, value: &'a str) -> Option<&'a str> {
    if name.to_uppercase().ends_with("TOKEN") {
        return Some(value);
    }
    Some(value.rsplit_once('@')?.0.rsplit_once(':')?.1)
}

/// What `hf auth login` has saved.
fn saved_token() -> Option<String> {
    let under = |variable: &str, rest: &str| Some(PathBuf::from(std::env::var_os(variable)?).join(rest));
    let file = std::env::var_os("HF_TOKEN_PATH").map(PathBuf::from);
    let file = file
        .or_else(|| under("HF_HOME", "token"))
        .or_else(|| under("XDG_CACHE_HOME", "huggingface/token"))
        .or_else(|| under("HOME", ".cache/huggingface/token"))?;
    Some(fs::read_to_string(file).ok()?.trim().to_owned())
}
