//! `rebound-agent fetch shelf-large`: makes that recogniser of `shelf` and SigLIP 2. Start with [`run`].

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rebound_agent_protocol::manifest::{MANIFEST_FILE, Manifest, SELF_TEST_PHOTO, SELF_TEST_TEXTS};
use rebound_aws::chain;
use sha2::{Digest as _, Sha256};

use super::convert;

const MODEL: &str = "google/siglip2-base-patch16-224";
const REVISION: &str = "75de2d55ec2d0b4efc50b3e9ad70dba96a7b2fa2";

/// Files with their SHA-256: two of the hub, and the two that [`convert`] writes.
type Pinned = (&'static str, &'static str);
const WEIGHTS: Pinned = (
    "model.safetensors",
    "612923381c76ec5a9bed335d1c48827e3f2e506ac31b044b63b2031fadee6a0b",
);
const TOKENS: Pinned = (
    "tokenizer.model",
    "61a7b147390c64585d6c3543dd6fc636906c9af3865a5548f27f31aee1d4c8e2",
);
const VISION: Pinned = (
    "siglip-vision.onnx",
    "044bfaf6d72b61e1c8cf1721d0daa2cd870f76354fc7a951331a852bc0939109",
);
const TEXT: Pinned = (
    "siglip-text.onnx",
    "086ec8c0a85ce52f27d3ea82546f380555339ae32903d81ab82c68a04d7987b4",
);

/// `agent/train/mean_pack.py` writes it.
const MEAN_PACK: &[u8] = include_bytes!("../../../assets/siglip-mean.bin");

/// A download fails after this much silence, and beyond this size in bytes.
const SILENCE: Duration = Duration::from_secs(300);
const DOWNLOAD_MAX: usize = 2 << 30;

/// Arguments of `rebound-agent fetch`.
#[derive(Clone, Debug, clap::Args)]
pub struct FetchArgs {
    /// The recogniser to make
    #[arg(value_parser = ["shelf-large"])]
    recogniser: String,
    /// The folder that has the recogniser shelf, and gets the new one; default: beside the program, or agent/recognisers
    #[arg(long, env = "REBOUND_RECOGNISERS", value_name = "DIR")]
    recognisers: Option<PathBuf>,
    /// Take model.safetensors and tokenizer.model from this folder, and download nothing
    #[arg(long, value_name = "DIR")]
    from: Option<PathBuf>,
    /// The hub of models, or a mirror of it
    #[arg(
        long,
        env = "HF_ENDPOINT",
        value_name = "URL",
        default_value = "https://huggingface.co"
    )]
    hub: String,
}

/// Writes the recogniser's folder, and returns it. Converted files that are there and intact stay.
pub async fn run(args: &FetchArgs) -> Result<PathBuf, String> {
    let beside = std::env::current_exe().map(|program| program.with_file_name("recognisers"));
    let all = args
        .recognisers
        .clone()
        .or(beside.ok().filter(|folder| folder.is_dir()));
    let all = all.unwrap_or_else(|| "agent/recognisers".into());
    let shelf = Manifest::load(&all.join("shelf")).and_then(|shelf| shelf.verify_files().map(|()| shelf));
    let shelf =
        shelf.map_err(|why| format!("--recognisers must be a folder with the recogniser shelf: {why}"))?;
    let folder = all.join(&args.recogniser);
    fs::create_dir_all(&folder).map_err(at(&folder))?;

    let has =
        |(name, sha256): Pinned| fs::read(folder.join(name)).is_ok_and(|bytes| digest(&bytes) == sha256);
    if !has(TOKENS) {
        write(&folder, TOKENS.0, &published(args, TOKENS).await?)?;
    }
    if !has(VISION) || !has(TEXT) {
        let weights = published(args, WEIGHTS).await?;
        eprintln!("Converting the model");
        write(&folder, VISION.0, &convert::vision(&weights))?;
        write(&folder, TEXT.0, &convert::text(&weights))?;
    }
    for file in &shelf.files {
        write(
            &folder,
            &file.name,
            &shelf.read_file(&file.role).map_err(|why| why.to_string())?,
        )?;
    }
    write(&folder, "siglip-mean.bin", MEAN_PACK)?;
    for name in [SELF_TEST_PHOTO, SELF_TEST_TEXTS] {
        let path = shelf.dir().join(name);
        if path.exists() {
            write(&folder, name, &fs::read(&path).map_err(at(&path))?)?;
        }
    }
    // Agents skip a folder without a manifest, so it comes last.
    write(
        &folder,
        MANIFEST_FILE,
        manifest(&shelf, &args.recogniser)?.as_bytes(),
    )?;
    Manifest::load(&folder)
        .and_then(|made| made.verify_files())
        .map_err(|why| why.to_string())?;
    Ok(folder)
}

/// The manifest of `shelf` with SigLIP's files, and with more time and memory.
fn manifest(shelf: &Manifest, name: &str) -> Result<String, String> {
    let path = shelf.dir().join(MANIFEST_FILE);
    let mut table: toml::Table = fs::read_to_string(&path)
        .map_err(at(&path))?
        .parse()
        .map_err(at(&path))?;
    table.extend(toml::toml! {
        name = name
        limits = { photo_timeout_ms = 180000 }
        resources = { memory_mib = 1536 }
    });
    let mut text = format!(
        "# `rebound-agent fetch` made this of `shelf` and of Google's SigLIP 2 (Apache-2.0), converted to 8 bits:\n\
         # {MODEL}, revision {REVISION}.\n{table}"
    );
    let mean = ("siglip-mean.bin", &*digest(MEAN_PACK));
    for (role, (name, sha256)) in [
        ("mean", mean),
        ("vision", VISION),
        ("text", TEXT),
        ("tokens", TOKENS),
    ] {
        text += &format!("\n[[files]]\nrole = \"siglip-{role}\"\nname = {name:?}\nsha256 = {sha256:?}\n");
    }
    Ok(text)
}

/// One of the hub's files, checked.
async fn published(args: &FetchArgs, (name, sha256): Pinned) -> Result<Vec<u8>, String> {
    let bytes = match &args.from {
        Some(folder) => fs::read(folder.join(name)).map_err(at(&folder.join(name)))?,
        None => {
            eprintln!("Downloading {name} of {MODEL}");
            let url = format!(
                "{}/{MODEL}/resolve/{REVISION}/{name}",
                args.hub.trim_end_matches('/')
            );
            download(&url).await.map_err(|why| {
                format!(
                    "{name} cannot be downloaded: {}; try again, or bring it in a folder for --from",
                    chain(&why)
                )
            })?
        }
    };
    match digest(&bytes) {
        found if found == sha256 => Ok(bytes),
        found => Err(format!(
            "{name} has {} bytes and the SHA-256 {found}, not {sha256}; take the file of {MODEL} at revision {REVISION}",
            bytes.len()
        )),
    }
}

async fn download(url: &str) -> reqwest::Result<Vec<u8>> {
    rebound_tls::install_crypto_provider();
    let client = reqwest::Client::builder().read_timeout(SILENCE).build()?;
    let (mut response, mut bytes) = (client.get(url).send().await?.error_for_status()?, Vec::new());
    while bytes.len() < DOWNLOAD_MAX
        && let Some(chunk) = response.chunk().await?
    {
        bytes.extend_from_slice(&chunk);
    }
    Ok(bytes)
}

/// Replaces a file in one step, so that a running agent never reads a part of it.
fn write(folder: &Path, name: &str, bytes: &[u8]) -> Result<(), String> {
    let (part, path) = (
        tempfile::NamedTempFile::new_in(folder).map_err(at(folder))?,
        folder.join(name),
    );
    fs::write(&part, bytes).map_err(at(&path))?;
    fs::set_permissions(&part, fs::Permissions::from_mode(0o644)).map_err(at(&path))?;
    part.persist(&path).map(drop).map_err(at(&path))
}

fn digest(bytes: &[u8]) -> String {
    hex::encode(Sha256::digest(bytes))
}

fn at<E: std::fmt::Display>(path: &Path) -> impl Fn(E) -> String {
    move |why| format!("{}: {why}", path.display())
}
