//! Lists the photos under an S3 prefix, with the user's own AWS credentials.

use std::ops::ControlFlow;
use std::path::Path;

use glob::{MatchOptions, Pattern};
use indicatif::{ProgressBar, ProgressStyle};
use rebound_aws::Access;
use rebound_aws::s3::{self, Buckets};
use rebound_console::photo::is_photo;
use rebound_text::NoPhoto;

use super::ValueError;
use super::format::{OddFiles, no_photo};
use crate::limits::SUBMIT_PHOTOS_MAX;

/// The region that is asked first if the user names none. S3 says where a bucket is.
const HOME: &str = "us-east-1";

/// S3, as the usual variables of AWS's programs describe it.
pub fn buckets() -> Buckets {
    let first = |names: [&str; 2]| names.into_iter().find_map(|name| std::env::var(name).ok());
    let home = first(["AWS_REGION", "AWS_DEFAULT_REGION"]);
    let endpoint = first(["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"]);
    Buckets::new(home.as_deref().unwrap_or(HOME), Access { endpoint, keys: None })
}

/// True if the text stands for many objects in S3: it ends with `/`, or has a `*`.
pub fn is_listing(source: &str) -> bool {
    s3::parse(source).is_some_and(|(_, key)| key.is_empty() || key.ends_with('/') || key.contains('*'))
}

/// The URIs of the photos that such a text stands for, by key. Counts the other objects in `odd`.
pub fn list(source: &str, odd: &mut OddFiles) -> Result<Vec<String>, ValueError> {
    let (bucket, wanted) = s3::parse(source).ok_or("names no bucket")?;
    let selection = Selection::new(wanted)?;
    let style = ProgressStyle::with_template("{spinner} {pos} photos listed  {per_sec}  {elapsed}");
    let bar = ProgressBar::no_length().with_style(style.unwrap_or_else(|_| ProgressStyle::default_spinner()));
    let (buckets, mut uris) = (buckets(), Vec::new());
    let listed = buckets.each_page(bucket, selection.prefix, |keys| {
        let photos = keys.into_iter().filter(|key| selection.takes(key, odd));
        uris.extend(photos.map(|key| format!("s3://{bucket}/{key}")));
        bar.set_position(uris.len() as u64);
        if uris.len() > SUBMIT_PHOTOS_MAX {
            return ControlFlow::Break(());
        }
        ControlFlow::Continue(())
    });
    let listed = tokio::task::block_in_place(|| tokio::runtime::Handle::current().block_on(listed));
    bar.finish_and_clear();
    listed.map_err(|error| format!("cannot be listed with your AWS credentials: {error}"))?;
    Ok(uris)
}

/// The keys that a prefix or a pattern stands for.
struct Selection<'a> {
    prefix: &'a str,
    pattern: Option<Pattern>,
    /// False if the pattern spells out how names end, as `*.mp4` does.
    needs_photos: bool,
}

impl<'a> Selection<'a> {
    fn new(wanted: &'a str) -> Result<Self, ValueError> {
        let (prefix, _) = wanted.split_once('*').unwrap_or((wanted, ""));
        // Only `*` is special, because keys often have the other signs.
        let plain = Vec::from_iter(wanted.split('*').map(Pattern::escape)).join("*");
        let whole = if wanted.ends_with('/') {
            format!("{plain}**/*")
        } else {
            plain
        };
        let pattern = wanted.contains('*').then(|| Pattern::new(&whole)).transpose();
        Ok(Selection {
            prefix,
            pattern: pattern.map_err(|error| format!("is not a pattern: {}", error.msg))?,
            needs_photos: wanted.is_empty() || wanted.ends_with(['/', '*']),
        })
    }

    fn takes(&self, key: &str, odd: &mut OddFiles) -> bool {
        let options = MatchOptions {
            require_literal_separator: true,
            ..MatchOptions::new()
        };
        // S3's console makes an empty object for each folder.
        if key.ends_with('/')
            || !self
                .pattern
                .as_ref()
                .is_none_or(|pattern| pattern.matches_with(key, options))
        {
            return false;
        }
        let path = Path::new(key);
        let unnamed = key.split('/').skip(self.prefix.matches('/').count());
        let mut folders = unnamed.take(key.matches('/').count() - self.prefix.matches('/').count());
        let of_name = no_photo(path).filter(|why| *why != NoPhoto::OtherType);
        match folders.find_map(NoPhoto::of_folder).or(of_name) {
            Some(why) => odd.skip_as(why),
            // Apps often store photos under a bare id.
            None if self.needs_photos && path.extension().is_some() && !is_photo(path) => odd.skip(path),
            None => return true,
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prefix_takes_photos_and_a_pattern_what_it_spells_out() {
        let keys = "2026/ 2026/a.jpg 2026/b.PNG 2026/7f3a 2026/a.json 2026/.a.jpg 2026/.cache/c.jpg 2026/[1]/d.jpg 2026/e.mp4";
        for (wanted, taken) in [
            ("2026/", "2026/a.jpg 2026/b.PNG 2026/7f3a 2026/[1]/d.jpg"),
            ("2026/*.jpg", "2026/a.jpg"),
            ("2026/**/*.jpg", "2026/a.jpg 2026/[1]/d.jpg"),
            ("*/[1]/", "2026/[1]/d.jpg"),
            ("2026/*.mp4", "2026/e.mp4"),
            ("2026/.cache/", "2026/.cache/c.jpg"),
        ] {
            assert!(is_listing(&format!("s3://shelf/{wanted}")), "{wanted}");
            let (selection, mut odd) = (Selection::new(wanted).unwrap(), OddFiles::default());
            let listed = keys.split(' ').filter(|key| key.starts_with(selection.prefix));
            let found = Vec::from_iter(listed.filter(|key| selection.takes(key, &mut odd)));
            assert_eq!(found.join(" "), taken, "{wanted}");
        }
        assert!(!is_listing("s3://shelf/2026/a.jpg?versionId=1"));
    }
}
