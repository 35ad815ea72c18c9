//! Lists and reads objects in S3, with the user's own AWS credentials.

use std::ops::ControlFlow;
use std::path::Path;

use glob::{MatchOptions, Pattern};
use indicatif::{ProgressBar, ProgressStyle};
use rebound_aws::Access;
use rebound_aws::s3::{self, Buckets};
use rebound_text::NoPhoto;
use tempfile::{NamedTempFile, TempPath};

use super::ValueError;
use super::format::no_photo;
use super::tasks::no_room;

/// The region that is asked first if the user names none. S3 says where a bucket is.
const HOME: &str = "us-east-1";

/// S3, as the usual variables of AWS's programs describe it.
pub fn buckets() -> Buckets {
    let home = ["AWS_REGION", "AWS_DEFAULT_REGION"]
        .into_iter()
        .find_map(|name| std::env::var(name).ok());
    Buckets::new(
        home.as_deref().unwrap_or(HOME),
        Access::named_s3().unwrap_or_default(),
    )
}

/// One client for all sources, which learns each bucket's region once.
static BUCKETS: std::sync::LazyLock<Buckets> = std::sync::LazyLock::new(buckets);

fn block_on<T>(work: impl Future<Output = T>) -> T {
    tokio::task::block_in_place(|| tokio::runtime::Handle::current().block_on(work))
}

/// Copies an object into a temporary file.
pub fn download(uri: &str) -> Result<TempPath, ValueError> {
    let (bucket, key) = s3::parse(uri).ok_or("names no bucket")?;
    let (file, path) = NamedTempFile::new().map_err(no_room)?.into_parts();
    block_on(async {
        let content = BUCKETS.download(bucket, key).await;
        let content =
            content.map_err(|error| format!("cannot be read with your AWS credentials: {error}"))?;
        let mut content =
            tokio::io::BufReader::with_capacity(1 << 20, content.ok_or("there is no such object")?);
        let copied = tokio::io::copy_buf(&mut content, &mut tokio::fs::File::from_std(file)).await;
        copied.map_err(|error| format!("cannot be copied to {}: {error}", path.display()))?;
        Ok(path)
    })
}

/// True if the text stands for many objects in S3: it ends with `/`, or has a `*`.
pub fn is_listing(source: &str) -> bool {
    s3::parse(source).is_some_and(|(_, key)| key.is_empty() || key.ends_with('/') || key.contains('*'))
}

/// How a listing has found an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Found {
    /// Below the prefix, or by a pattern that leaves its type open.
    Below,
    /// By a pattern that spells out how names end, as `*.mp4` does.
    SpeltOut,
    /// It is hidden, a thumbnail or the like.
    Unwanted(NoPhoto),
}

/// Gives `take` the URI of each object that such a text stands for, by key.
pub fn list(
    source: &str,
    mut take: impl FnMut(&str, Found) -> Result<(), ValueError>,
) -> Result<(), ValueError> {
    let (bucket, wanted) = s3::parse(source).ok_or("names no bucket")?;
    let selection = Selection::new(wanted)?;
    let style = ProgressStyle::with_template("{spinner} {pos} objects listed  {per_sec}  {elapsed}");
    let bar = ProgressBar::no_length().with_style(style.unwrap_or_else(|_| ProgressStyle::default_spinner()));
    let mut taken = Ok(());
    let listed = block_on(BUCKETS.each_page(bucket, selection.prefix, |keys| {
        bar.inc(keys.len() as u64);
        let mut found = keys.iter().filter_map(|key| Some((key, selection.find(key)?)));
        taken = found.try_for_each(|(key, found)| take(&format!("s3://{bucket}/{key}"), found));
        if taken.is_ok() {
            ControlFlow::Continue(())
        } else {
            ControlFlow::Break(())
        }
    }));
    bar.finish_and_clear();
    listed.map_err(|error| format!("cannot be listed with your AWS credentials: {error}"))?;
    taken
}

/// The keys that a prefix or a pattern stands for.
struct Selection<'a> {
    prefix: &'a str,
    pattern: Option<Pattern>,
    finds: Found,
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
            finds: if wanted.is_empty() || wanted.ends_with(['/', '*']) {
                Found::Below
            } else {
                Found::SpeltOut
            },
        })
    }

    fn find(&self, key: &str) -> Option<Found> {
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
            return None;
        }
        let path = Path::new(key);
        let unnamed = key.split('/').skip(self.prefix.matches('/').count());
        let mut folders = unnamed.take(key.matches('/').count() - self.prefix.matches('/').count());
        let of_name = no_photo(path).filter(|why| *why != NoPhoto::OtherType);
        Some(
            folders
                .find_map(NoPhoto::of_folder)
                .or(of_name)
                .map_or(self.finds, Found::Unwanted),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prefix_finds_all_that_is_not_hidden_and_a_pattern_what_it_spells_out() {
        let keys = "2026/ 2026/a.jpg 2026/b.PNG 2026/7f3a 2026/a.json 2026/.a.jpg 2026/.cache/c.jpg 2026/[1]/d.jpg 2026/e.mp4";
        for (wanted, taken) in [
            (
                "2026/",
                "2026/a.jpg 2026/b.PNG 2026/7f3a 2026/a.json 2026/[1]/d.jpg 2026/e.mp4",
            ),
            ("2026/*.jpg", "2026/a.jpg"),
            ("2026/**/*.jpg", "2026/a.jpg 2026/[1]/d.jpg"),
            ("*/[1]/", "2026/[1]/d.jpg"),
            ("2026/*.mp4", "2026/e.mp4"),
            ("2026/.cache/", "2026/.cache/c.jpg"),
        ] {
            assert!(is_listing(&format!("s3://shelf/{wanted}")), "{wanted}");
            let selection = Selection::new(wanted).unwrap();
            let listed = keys.split(' ').filter(|key| key.starts_with(selection.prefix));
            let found = Vec::from_iter(listed.filter(|key| selection.find(key) == Some(selection.finds)));
            assert_eq!(found.join(" "), taken, "{wanted}");
        }
        assert!(!is_listing("s3://shelf/2026/a.jpg?versionId=1"));
    }
}
