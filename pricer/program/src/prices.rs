//! Writes price files in CSV that this program can read again. Files of spot prices have one line per price change.

use std::io::Write;
use std::path::Path;

use rebound_console::exit::Failure;
use rebound_core::types::{MicroUsd, Pool, SECOND, Time};
use rebound_pricer::file::name;

/// Header of spot price files.
pub const HEADER: &str = "instance_type,zone,epoch_s,usd_per_hour\n";

/// Writes one price change: the pool's hourly price from `at` on.
pub fn write(to: &mut impl Write, pool: &Pool, at: Time, price: MicroUsd) -> std::io::Result<()> {
    let (kind, zone, second) = (&pool.instance_type, &pool.zone_id, at.0 / SECOND);
    writeln!(to, "{kind},{zone},{second},{}", price.price_text())
}

/// Writes a file atomically, because servers may be reading it, and creates its folder if needed.
///
/// # Errors
///
/// If the file cannot be written.
pub fn replace(path: &Path, text: &str) -> Result<(), Failure> {
    let cannot = |error| Failure::failed(format!("{}: cannot be written: {error}", name(path)));
    if let Some(dir) = path.parent() {
        std::fs::create_dir_all(dir).map_err(cannot)?;
    }
    let part = path.with_extension("part");
    std::fs::write(&part, text).map_err(cannot)?;
    std::fs::rename(&part, path).map_err(cannot)
}
