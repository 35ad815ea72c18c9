//! Validates a manifest: each field must be within its bounds, and each section must belong to the recogniser's kind.

use std::path::Path;

use super::program::{check_secrets, check_system};
use super::range::in_range;
use super::{
    DetectorSettings, Document, FileEntry, Kind, MANIFEST_FORMAT, MAX_FILES, MAX_NAME_BYTES, MAX_PHOTO_BYTES,
    MAX_PHOTO_TIMEOUT_MS, MAX_PIXELS, ManifestError, ReaderSettings, Settings,
};

pub(super) fn check(file: &Path, dir: &Path, document: &Document) -> Result<Settings, ManifestError> {
    let wrong =
        |field: &str, problem: String, fix: String| Err(ManifestError::new(file, field, problem, fix));
    if document.format != MANIFEST_FORMAT {
        let problem = format!("{} is not known", document.format);
        return wrong(
            "format",
            problem,
            format!("this version reads format {MANIFEST_FORMAT}"),
        );
    }
    let plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    if document.name.is_empty() || document.name.len() > MAX_NAME_BYTES || !document.name.chars().all(plain) {
        let fix = format!("use 1 to {MAX_NAME_BYTES} of a-z, 0-9 and '-'");
        return wrong("name", format!("{:?} is not a name", document.name), fix);
    }
    let folder = dir
        .canonicalize()
        .ok()
        .and_then(|dir| Some(dir.file_name()?.to_string_lossy().into_owned()));
    if document.package.is_none() && folder.as_ref().is_some_and(|folder| *folder != document.name) {
        let problem = format!(
            "{:?} is not the folder's name {:?}",
            document.name,
            folder.unwrap_or_default()
        );
        return wrong("name", problem, "give both the same name".into());
    }
    check_limits(file, document)?;
    check_files(file, &document.files)?;
    check_secrets(file, &document.secrets)?;
    check_system(file, &document.system)?;
    check_settings(file, document)
}

fn check_limits(file: &Path, document: &Document) -> Result<(), ManifestError> {
    let limits = &document.limits;
    let ranges = [
        ("limits.max_photo_bytes", limits.max_photo_bytes, MAX_PHOTO_BYTES),
        ("limits.max_pixels", limits.max_pixels, MAX_PIXELS),
        (
            "limits.photo_timeout_ms",
            limits.photo_timeout_ms,
            MAX_PHOTO_TIMEOUT_MS,
        ),
        (
            "limits.load_timeout_ms",
            limits.load_timeout_ms.unwrap_or(1),
            MAX_PHOTO_TIMEOUT_MS,
        ),
    ];
    for (field, value, max) in ranges {
        in_range(file, field, value, 1, max)?;
    }
    Ok(())
}

fn check_files(file: &Path, files: &[FileEntry]) -> Result<(), ManifestError> {
    let wrong =
        |field: String, problem: String, fix: &str| Err(ManifestError::new(file, &field, problem, fix));
    if files.len() > MAX_FILES {
        return wrong(
            "files".into(),
            format!("{} files", files.len()),
            "at most 16 are allowed",
        );
    }
    for (i, entry) in files.iter().enumerate() {
        let name = Path::new(&entry.name);
        if name.file_name() != Some(name.as_os_str()) {
            let fix = "name a file in the recogniser's own folder, without a path";
            return wrong(
                format!("files[{i}].name"),
                format!("{:?} is not a plain file name", entry.name),
                fix,
            );
        }
        if entry.sha256.len() != 64 || !entry.sha256.bytes().all(|b| b.is_ascii_hexdigit()) {
            let fix = "give the 64 hex digits that `sha256sum` prints";
            return wrong(
                format!("files[{i}].sha256"),
                format!("{:?} is not a sha256", entry.sha256),
                fix,
            );
        }
        if files[..i].iter().any(|other| other.role == entry.role) {
            let fix = "give each file a role of its own";
            return wrong(
                format!("files[{i}].role"),
                format!("{:?} is there twice", entry.role),
                fix,
            );
        }
    }
    Ok(())
}

fn check_settings(file: &Path, document: &Document) -> Result<Settings, ManifestError> {
    let Document {
        classifier,
        shelf,
        objects,
        detector,
        reader,
        command,
        server,
        ..
    } = document.clone();
    let absent = |section: &str| {
        let problem = format!("a recogniser of kind {:?} needs this section", document.kind);
        ManifestError::new(file, &format!("[{section}]"), problem, "add it")
    };
    let reads_words = matches!(document.kind, Kind::Shelf | Kind::ShelfText | Kind::Detector);
    let mut sections = vec![
        (
            "classifier",
            classifier.is_some(),
            document.kind == Kind::Classifier,
        ),
        ("shelf", shelf.is_some(), document.kind == Kind::Shelf),
        ("objects", objects.is_some(), document.kind == Kind::Detector),
        ("detector", detector.is_some(), reads_words),
        ("reader", reader.is_some(), reads_words),
        ("command", command.is_some(), document.kind == Kind::Command),
        ("server", server.is_some(), document.kind == Kind::Server),
    ];
    sections.retain(|(_, there, wanted)| *there && !*wanted);
    if let Some((section, ..)) = sections.first() {
        let problem = format!("does not belong to the kind {:?}", document.kind);
        return Err(ManifestError::new(
            file,
            &format!("[{section}]"),
            problem,
            "remove it, or change `kind`",
        ));
    }
    let words = |detector: Option<DetectorSettings>, reader: Option<ReaderSettings>| {
        let detector = detector.ok_or_else(|| absent("detector"))?;
        let reader = reader.ok_or_else(|| absent("reader"))?;
        detector.check(file)?;
        reader.check(file)?;
        Ok((detector, reader))
    };
    match document.kind {
        Kind::Classifier => {
            let settings = classifier.ok_or_else(|| absent("classifier"))?;
            settings.check(file)?;
            Ok(Settings::Classifier(settings))
        }
        Kind::Shelf => {
            let settings = shelf.ok_or_else(|| absent("shelf"))?;
            settings.check(file)?;
            Ok(Settings::Shelf(settings, words(detector, reader)?))
        }
        Kind::ShelfText => {
            let (detector, reader) = words(detector, reader)?;
            Ok(Settings::ShelfText(detector, reader))
        }
        Kind::Detector => {
            let settings = objects.ok_or_else(|| absent("objects"))?;
            settings.check(file)?;
            let reader = match (detector, reader) {
                (None, None) => None,
                (detector, reader) => Some(words(detector, reader)?),
            };
            Ok(Settings::Detector(settings, reader))
        }
        Kind::Command => {
            let settings = command.ok_or_else(|| absent("command"))?;
            settings.check(file, document.package.is_some())?;
            Ok(Settings::Command(settings))
        }
        Kind::Server => {
            let settings = server.unwrap_or_default();
            settings.check(file, document.package.is_some())?;
            Ok(Settings::Server(settings))
        }
        Kind::Noop => Ok(Settings::Noop),
    }
}
