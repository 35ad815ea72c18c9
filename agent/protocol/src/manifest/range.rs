//! Checks that a number of a manifest is within its bounds.

use std::path::Path;

use super::ManifestError;

pub(super) fn in_range(
    file: &Path,
    field: &str,
    value: u64,
    least: u64,
    max: u64,
) -> Result<(), ManifestError> {
    if (least..=max).contains(&value) {
        return Ok(());
    }
    Err(ManifestError::new(
        file,
        field,
        format!("{value} is out of range"),
        format!("give {least} to {max}"),
    ))
}
