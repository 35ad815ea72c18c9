//! Reads the photos and pictures that the page of a report shows. Start with [`load`].

use std::path::Path;

use futures_util::{StreamExt, stream};
use percent_encoding::percent_decode_str;
use rebound_aws::s3::{self, Buckets};
use rebound_client::Client;
use rebound_pictures::{Downloader, Upright, decode, jpeg, shrink};
use rebound_proto::UploadUri;
use rebound_shelf::page::Images;
use rebound_shelf::report::Report;
use rebound_shelf::shelf::Shelf;
use tokio::io::AsyncReadExt;

/// The longer side of a photo in a page, in pixels, at most and at least.
const SIDE_MAX: u32 = 1600;
const SIDE_MIN: u32 = 800;
/// Up to this many photos have [`SIDE_MAX`]. More share as many pixels, so that the page stays light enough for a phone.
const LARGE_PHOTOS: f64 = 8.0;
/// Maximum number of photos in a page. The others are grey boxes.
const PHOTOS_MAX: usize = 100;
/// The longer side of a product's picture in a page, in pixels.
const PICTURE_SIDE: u32 = 264;
/// How many photos or pictures are loaded at once.
const AT_ONCE: usize = 4;
/// Largest photo that is read from S3, in bytes.
const S3_BYTES_MAX: u64 = 128 << 20;

/// Reads photos by their URIs, with the rights of the person who runs the command.
pub struct Photos<'a> {
    client: &'a Client,
    web: Result<Downloader, String>,
    buckets: Buckets,
}

impl Photos<'_> {
    pub fn new(client: &Client) -> Photos<'_> {
        Photos {
            client,
            web: Downloader::new().map_err(|why| why.to_string()),
            buckets: crate::spec::buckets(),
        }
    }

    /// The bytes of a photo, or what is wrong with it, such as `does not exist`.
    pub async fn read(&self, uri: &str) -> Result<Vec<u8>, String> {
        if let Some(UploadUri { visit, photo }) = UploadUri::parse(uri) {
            let read = self.client.uploaded_photo(&visit, &photo).await;
            return read
                .map(Vec::from)
                .map_err(|why| format!("cannot be loaded: {why}"));
        }
        if let Some((bucket, key)) = s3::parse(uri) {
            let read = self.download(bucket, key).await;
            return read.map_err(|why| format!("cannot be loaded: {why}"));
        }
        let read = match uri.strip_prefix("file://") {
            Some(path) => {
                let path =
                    percent_decode_str(path.strip_prefix("localhost").unwrap_or(path)).decode_utf8_lossy();
                rebound_pictures::read(Path::new(&*path))
            }
            None => self.web.as_ref()?.get(uri).await,
        };
        read.map_err(|why| why.to_string())
    }

    async fn download(&self, bucket: &str, key: &str) -> Result<Vec<u8>, String> {
        let content = self.buckets.download(bucket, key).await;
        let content = content.map_err(|error| error.to_string())?;
        let mut content = content.ok_or("it does not exist")?.take(S3_BYTES_MAX + 1);
        let mut bytes = Vec::new();
        content
            .read_to_end(&mut bytes)
            .await
            .map_err(|error| error.to_string())?;
        if bytes.len() as u64 > S3_BYTES_MAX {
            return Err(format!("it has more than {} MiB", S3_BYTES_MAX >> 20));
        }
        Ok(bytes)
    }
}

/// The images of a report's page, and a sentence for each that it must do without. Adds the sizes of photos to the
/// report if their recogniser recorded none.
pub async fn load(client: &Client, report: &mut Report) -> (Images, Vec<String>) {
    let (mut images, mut problems) = photos(client, report).await;
    let pictures = stream::iter(Images::wanted(report)).map(|digest| async move {
        let bytes = client
            .file(digest)
            .await
            .map_err(|why| format!("cannot be loaded: {why}"));
        let picture = bytes.and_then(|bytes| decode(&bytes).map_err(|why| why.to_string()));
        (
            digest,
            picture.map(|picture| jpeg(&shrink(picture, PICTURE_SIDE))),
        )
    });
    for (digest, picture) in pictures.buffered(AT_ONCE).collect::<Vec<_>>().await {
        match picture {
            Ok(picture) => drop(images.pictures.insert(digest.to_owned(), picture)),
            Err(why) => problems.push(format!("The page lacks the picture {digest}, which {why}")),
        }
    }
    (images, problems)
}

/// Loads only photos that a worker has read. So nobody can make this command ask for a URL that workers refuse.
async fn photos(client: &Client, report: &mut Report) -> (Images, Vec<String>) {
    let all = (0..).zip(&mut report.shelves);
    let mut read: Vec<_> = all
        .filter_map(|(index, photo)| Some((index, &photo.uri, photo.shelf.as_mut()?)))
        .collect();
    let (mut images, mut problems) = (Images::default(), Vec::new());
    if read.len() > PHOTOS_MAX {
        problems.push(format!(
            "The page has grey boxes for all photos after the first {PHOTOS_MAX}"
        ));
        read.truncate(PHOTOS_MAX);
    }
    let side = (f64::from(SIDE_MAX) * (LARGE_PHOTOS / read.len() as f64).sqrt()) as u32;
    let (side, photos) = (side.clamp(SIDE_MIN, SIDE_MAX), &Photos::new(client));
    let loaded = stream::iter(read).map(|(index, uri, shelf)| async move {
        let photo = photos.read(uri).await.and_then(|bytes| upright(&bytes, shelf));
        if let Ok(photo) = &photo {
            (shelf.width, shelf.height) = photo.size;
        }
        (index, uri, photo.map(|photo| jpeg(&shrink(photo.image, side))))
    });
    for (index, uri, photo) in loaded.buffered(AT_ONCE).collect::<Vec<_>>().await {
        match photo {
            Ok(photo) => drop(images.photos.insert(index, photo)),
            Err(why) => {
                let uri = rebound_text::hide_signature(uri);
                problems.push(format!("The page has grey boxes for {uri}, which {why}"));
            }
        }
    }
    (images, problems)
}

/// Decodes a photo. Refuses one that has another size than `shelf`: the boxes would not fit it.
pub fn upright(bytes: &[u8], shelf: &Shelf) -> Result<Upright, String> {
    let photo = rebound_pictures::upright(bytes).map_err(|why| why.to_string())?;
    let (width, height) = photo.size;
    if shelf.width > 0 && (width, height) != (shelf.width, shelf.height) {
        return Err(format!(
            "has {width} × {height} pixels, but the recogniser recorded {} × {}",
            shelf.width, shelf.height
        ));
    }
    Ok(photo)
}

#[cfg(test)]
mod tests {
    use image::RgbImage;
    use serde_json::json;

    use super::*;

    #[tokio::test]
    async fn photos_are_shrunk_and_those_that_are_gone_or_changed_are_named() {
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("a b.jpg"), jpeg(&RgbImage::new(3200, 16))).unwrap();
        let photo = |file: &str, width: u32| {
            json!({"job": 1, "task": 0, "uri": format!("file://{}/{file}", folder.path().display()), "shelf": {
                "width": width, "height": 16, "rows": 0, "facings": [], "tags": [], "gaps": [], "displays": [],
                "faults": []}})
        };
        let mut report: Report = serde_json::from_value(json!({
            "format": 1, "language": "en", "visit": "monday", "day": "2026-12-01", "revision": 1, "catalogue": 1,
            "store": {"store": "", "name": "", "chain": "", "channel": ""}, "complete": true,
            "photos": {"total": 3, "read": 3, "waiting": 0, "failed": 0, "repeated": 0},
            "actions": [], "retakes": [], "figures": {}, "shares": [], "prices": [], "planograms": [],
            "overlaps": [], "not_checked": [],
            "shelves": [photo("gone.jpg", 3200), photo("a%20b.jpg", 3200), photo("a%20b.jpg", 1000),
                photo("a%20b.jpg", 0)],
        }))
        .unwrap();
        let client = Client::connect(Vec::new(), std::time::Duration::ZERO);
        let (images, problems) = photos(&client, &mut report).await;
        assert!(images.photos.keys().eq(&[1, 3]));
        assert_eq!(report.shelves[3].shelf.as_ref().unwrap().width, 3200);
        assert_eq!(decode(&images.photos[&1]).unwrap().dimensions(), (SIDE_MAX, 8));
        assert!(
            problems[0].ends_with("gone.jpg, which does not exist"),
            "{problems:?}"
        );
        assert!(
            problems[1].ends_with("the recogniser recorded 1000 × 16"),
            "{problems:?}"
        );
    }
}
