//! Cuts drawn packs out of their photos, which are deleted long before a month is reviewed. Start with [`Facts::cut`].

use std::collections::BTreeMap;
use std::io::Cursor;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::TryStreamExt as _;
use image::codecs::jpeg::JpegEncoder;
use image::metadata::Orientation;
use image::{DynamicImage, ImageDecoder as _, ImageReader};
use jiff::civil::Date;
use rebound_core::query::GetVisitPhotos;
use rebound_insight::File;
use rebound_insight::review::{Draw, DrawId};
use rebound_proto::UploadUri;
use rebound_service::ApiError;
use rebound_service::backend::{FileError, Name};
use rebound_service::documents::unless_damaged;
use rebound_shelf::geometry::Area;

use super::{Facts, unless_lost};

/// Most draws that are cut out in one step.
pub(crate) const CUT_AT_ONCE: usize = 20;
/// The leader gives a draw up after 3 tries, so that one photo cannot crash each new leader.
const TRIES_MAX: u32 = 3;
/// Most bytes of a decoded photo: 26 million pixels in colour.
const PIXEL_BYTES_MAX: u64 = 78_000_000;
/// The longer side of a crop, in pixels, at most.
const SIDE_MAX: u32 = 400;
/// Of JPEG, from 1 to 100.
const QUALITY: u8 = 80;

impl Facts {
    /// Cuts out some of a day's draws, or `only` these. Returns false if there were none.
    ///
    /// A fault of the store costs no try. It is an error only if it has stopped every draw.
    pub(crate) async fn cut(
        &self,
        environment: &str,
        date: Date,
        only: Option<&[DrawId]>,
    ) -> Result<bool, ApiError> {
        let turn = Arc::new(self.cutting.take(environment, 1).await);
        let (mut ids, mut photos) = (Vec::new(), BTreeMap::<(String, u64), Vec<Area>>::new());
        let writing = self.writing.lock(environment).await;
        self.edit_sample(environment, date, |sample, _| {
            let due = sample
                .draws
                .iter_mut()
                .filter(|draw| draw.is_uncut() && only.is_none_or(|ids| ids.contains(&draw.id)));
            for draw in due.take(CUT_AT_ONCE) {
                draw.tries += 1;
                ids.push(draw.id);
                for crop in draw.crops.iter().filter(|_| draw.tries <= TRIES_MAX) {
                    photos
                        .entry((draw.visit.clone(), crop.job))
                        .or_default()
                        .push(crop.area);
                }
                // A step has ended badly. One draw at a time finds the photo that is to blame.
                if draw.tries > 1 {
                    break;
                }
            }
        })
        .await?;
        drop(writing);
        if ids.is_empty() {
            return Ok(false);
        }
        let (mut digests, mut faults) = (BTreeMap::new(), BTreeMap::<u64, ApiError>::new());
        for ((visit, job), areas) in photos {
            let (photo, turn) = match self.photo(environment, visit, job).await {
                Ok(photo) => (photo, turn.clone()),
                Err(why) => {
                    faults.insert(job, why);
                    continue;
                }
            };
            let work = move || {
                let (_turn, photo) = (turn, photo.as_deref().and_then(upright));
                Vec::from_iter(
                    areas
                        .into_iter()
                        .filter_map(|area| Some((area, cut_out(photo.as_ref()?, area)?))),
                )
            };
            for (area, bytes) in self.threads.in_turn(environment, work).await? {
                match self.put(environment, File { visits: 0, bytes }).await {
                    Ok(stored) => digests.insert((job, area), stored.digest),
                    Err(why) => {
                        faults.insert(job, why.into());
                        break;
                    }
                };
            }
        }
        let _writing = self.writing.lock(environment).await;
        self.edit_sample(environment, date, |sample, _| {
            let mut has_progress = false;
            for draw in sample
                .draws
                .iter_mut()
                .filter(|draw| draw.is_uncut() && ids.contains(&draw.id))
            {
                if draw.crops.iter().any(|crop| faults.contains_key(&crop.job)) {
                    draw.tries = draw.tries.saturating_sub(1);
                    continue;
                }
                has_progress = true;
                for crop in &mut draw.crops {
                    crop.digest = digests.get(&(crop.job, crop.area)).cloned();
                }
                if draw.is_uncut() {
                    draw.lose();
                }
            }
            faults
                .into_values()
                .next()
                .filter(|_| !has_progress)
                .map_or(Ok(true), Err)
        })
        .await?
    }

    /// An uploaded photo, unless it is deleted or lost.
    async fn photo(&self, environment: &str, visit: String, job: u64) -> Result<Option<Vec<u8>>, ApiError> {
        let all = self.documents.read(environment, GetVisitPhotos { visit }).await?;
        let Some(file) = all
            .iter()
            .find(|one| one.photo.reader().0 == job)
            .and_then(|one| one.photo.file())
        else {
            return Ok(None);
        };
        let name = Name::of_upload(environment, file)?;
        let parts = match self.files.get(&name).await {
            Err(FileError::Missing(_) | FileError::Damaged(_)) => return Ok(None),
            parts => parts?,
        };
        Ok(Some(parts.try_collect::<Vec<Bytes>>().await?.concat()))
    }

    /// Deletes the crops from one photo of a visit, or from all. Answers stay.
    pub(crate) async fn forget_crops(
        &self,
        environment: &str,
        date: Date,
        visit: &str,
        photo: Option<&str>,
    ) -> Result<(), ApiError> {
        let is_meant = |draw: &Draw| {
            let mut uris = draw.crops.iter().filter_map(|crop| UploadUri::parse(&crop.uri));
            draw.visit == visit && !draw.is_lost && uris.any(|uri| photo.is_none_or(|id| id == uri.photo))
        };
        // Most photos have no draw, and need not wait for the lock.
        let day = unless_damaged(self.day(environment, date).await)?;
        let drawn = unless_lost(self.sample(environment, date, &day).await)?;
        if !drawn.draws.iter().any(is_meant) {
            return Ok(());
        }
        let _writing = self.writing.lock(environment).await;
        self.edit_sample(environment, date, |sample, _| {
            sample
                .draws
                .iter_mut()
                .filter(|draw| is_meant(draw))
                .for_each(Draw::lose)
        })
        .await
    }
}

/// `None` if the photo is damaged or too large.
fn upright(photo: &[u8]) -> Option<DynamicImage> {
    let mut decoder = ImageReader::new(Cursor::new(photo))
        .with_guessed_format()
        .ok()?
        .into_decoder()
        .ok()?;
    if decoder.total_bytes() > PIXEL_BYTES_MAX {
        return None;
    }
    let orientation = decoder.orientation().unwrap_or(Orientation::NoTransforms);
    let mut image = DynamicImage::from_decoder(decoder).ok()?;
    image.apply_orientation(orientation);
    Some(image)
}

/// A JPEG of the pack within a darker margin; `None` if it is not on the photo.
fn cut_out(photo: &DynamicImage, area: Area) -> Option<Vec<u8>> {
    let within = |from: i32, to: i32, end: u32| from.max(0).unsigned_abs()..to.max(0).unsigned_abs().min(end);
    let (across, down) = (
        within(area.left, area.right, photo.width()),
        within(area.top, area.bottom, photo.height()),
    );
    if across.is_empty() || down.is_empty() {
        return None;
    }
    let margin = (across.end - across.start).max(down.end - down.start) / 6;
    let (left, top) = (
        across.start.saturating_sub(margin),
        down.start.saturating_sub(margin),
    );
    let mut part = photo
        .crop_imm(left, top, across.end + margin - left, down.end + margin - top)
        .into_rgb8();
    for (x, y, pixel) in part.enumerate_pixels_mut() {
        if !across.contains(&(left + x)) || !down.contains(&(top + y)) {
            pixel.0 = pixel.0.map(|value| value / 2);
        }
    }
    if part.width().max(part.height()) > SIDE_MAX {
        part = DynamicImage::from(part).thumbnail(SIDE_MAX, SIDE_MAX).into_rgb8();
    }
    let mut bytes = Vec::new();
    JpegEncoder::new_with_quality(&mut bytes, QUALITY)
        .encode_image(&part)
        .ok()?;
    Some(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_crop_marks_its_pack_and_a_bad_photo_gives_none() {
        let photo = DynamicImage::from(image::RgbImage::from_pixel(600, 120, image::Rgb([200; 3])));
        let mut jpeg = cut_out(&photo, [100, -5, 196, 60].into()).unwrap();
        let crop = upright(&jpeg).unwrap().into_rgb8();
        assert_eq!(crop.dimensions(), (128, 76));
        assert!(crop.get_pixel(4, 20).0[0] < 110 && crop.get_pixel(60, 20).0[0] > 190);
        let whole = cut_out(&photo, [i32::MIN, i32::MIN, i32::MAX, i32::MAX].into()).unwrap();
        assert_eq!(upright(&whole).unwrap().width(), SIDE_MAX);
        assert_eq!(cut_out(&photo, [600, 0, 700, 60].into()), None);
        let header = jpeg.windows(2).position(|marker| marker == [0xff, 0xc0]).unwrap();
        jpeg[header + 5..header + 9].copy_from_slice(&[0x18, 0, 0x18, 0]);
        assert!(upright(&jpeg).is_none() && upright(b"{}").is_none());
    }
}
