use std::io::Cursor;

use image::metadata::Orientation;
use image::{DynamicImage, ImageDecoder as _, ImageFormat, ImageReader, Rgb, RgbImage};

use super::*;

const SECRET: &[u8] = b"52.5200N 13.4050E";
const PROFILE: &[u8] = b"a colour profile";

fn encoded(format: ImageFormat) -> Vec<u8> {
    let image = RgbImage::from_fn(40, 24, |x, y| Rgb([x as u8 * 6, y as u8 * 10, (x ^ y) as u8]));
    let mut file = Cursor::new(Vec::new());
    image.write_to(&mut file, format).unwrap();
    file.into_inner()
}

/// Little-endian EXIF data with a description and the orientation 6.
fn exif() -> Vec<u8> {
    let words = [
        0x4949, 42, 8, 0, 2, 0x010e, 2, 17, 0, 38, 0, 0x0112, 3, 1, 0, 6, 0, 0, 0,
    ];
    let fields = words.into_iter().flat_map(u16::to_le_bytes);
    fields.chain(SECRET.iter().copied()).collect()
}

fn jpeg() -> Vec<u8> {
    let segment = |code: u8, parts: &[&[u8]]| {
        let body = parts.concat();
        [&[0xff, code], &(body.len() as u16 + 2).to_be_bytes(), &body[..]].concat()
    };
    let plain = encoded(ImageFormat::Jpeg);
    let (picture, end) = plain[2..].split_at(plain.len() - 4);
    let comment = segment(0xfe, &[SECRET]);
    [
        &plain[..2],
        &segment(0xe0, &[b"JFIF\0\x01\x01\0\0\x01\0\x01\x02\x03", SECRET, b"!"]),
        &segment(0xe0, &[b"JFXX\0\x10", SECRET, &plain]),
        &segment(0xe1, &[exif::PREFIX, &exif()]),
        &segment(0xe1, &[b"http://ns.adobe.com/xap/1.0/\0", SECRET]),
        &segment(0xe2, &[b"ICC_PROFILE\0\x01\x01", PROFILE]),
        &segment(0xe2, &[b"MPF\0", SECRET]),
        &segment(0xed, &[b"Photoshop 3.0\0", SECRET]),
        &comment,
        picture,
        &comment,
        end,
        &plain,
        b"\0\0\0\x18ftypmp42",
        SECRET,
    ]
    .concat()
}

fn png() -> Vec<u8> {
    let plain = encoded(ImageFormat::Png);
    let (header, rest) = plain.split_at(33);
    let mut file = header.to_vec();
    png::put(&mut file, b"eXIf", &exif());
    for kind in [b"tEXt", b"iTXt", b"zTXt", b"prVt"] {
        png::put(&mut file, kind, SECRET);
    }
    [&file, rest, SECRET].concat()
}

fn webp() -> Vec<u8> {
    let mut riff = b"WEBP".to_vec();
    webp::put(&mut riff, b"VP8X", &[0x2c, 0, 0, 0, 39, 0, 0, 23, 0, 0]);
    webp::put(&mut riff, b"ICCP", PROFILE);
    riff.extend(&encoded(ImageFormat::WebP)[HEAD_BYTES..]);
    webp::put(&mut riff, b"EXIF", &exif());
    webp::put(&mut riff, b"XMP ", SECRET);
    let mut file = Vec::new();
    webp::put(&mut file, b"RIFF", &riff);
    [&file, SECRET].concat()
}

#[test]
fn only_pixels_orientation_and_colours_stay() {
    for (file, format, profile) in [
        (jpeg(), ImageFormat::Jpeg, Some(PROFILE)),
        (png(), ImageFormat::Png, None),
        (webp(), ImageFormat::WebP, Some(PROFILE)),
    ] {
        let stripped = strip(&file).unwrap();
        assert!(
            !stripped.windows(SECRET.len()).any(|part| part == SECRET),
            "{format:?}"
        );
        assert!(stripped.len() < encoded(format).len() + 100, "{format:?}");
        let reader = ImageReader::with_format(Cursor::new(&stripped), format);
        let mut decoder = reader.into_decoder().unwrap();
        assert_eq!(
            decoder.orientation().unwrap(),
            Orientation::Rotate90,
            "{format:?}"
        );
        assert_eq!(decoder.icc_profile().unwrap().as_deref(), profile, "{format:?}");
        let pixels = image::load_from_memory(&encoded(format)).unwrap();
        assert!(
            DynamicImage::from_decoder(decoder).unwrap() == pixels,
            "{format:?}"
        );
        assert_eq!(strip(&stripped).unwrap(), stripped, "{format:?}");
    }
}

#[test]
fn a_jpeg_without_an_end_marker_loses_the_picture_behind_it() {
    let plain = encoded(ImageFormat::Jpeg);
    let open = &plain[..plain.len() - 2];
    assert_eq!(strip(&[open, &jpeg()].concat()).unwrap(), open);
}

#[test]
fn other_files_are_refused_with_their_reason() {
    assert_eq!(strip(b"\0\0\0\x18ftypheic\0\0\0\0"), Err(Error::Heif));
    for other in [
        &b""[..],
        b"GIF89a",
        b"<svg onload=alert(1)>",
        b"RIFF\x04\0\0\0WAVE",
    ] {
        assert_eq!(strip(other), Err(Error::Unknown));
    }
    assert_eq!(strip(b"RIFF\x0c\0\0\0WEBPANIM\0\0\0\0"), Err(Error::Animated));
    for file in [jpeg(), png(), webp()] {
        assert_eq!(strip(&file[..90]), Err(Error::Damaged));
    }
}

#[test]
fn no_damage_makes_a_file_grow_much() {
    for file in [jpeg(), png(), webp()] {
        for at in 0..file.len() {
            let changed = [0x00, 0x01, 0xff].map(|byte| [&file[..at], &[byte], &file[at + 1..]].concat());
            for damaged in changed.iter().map(Vec::as_slice).chain([&file[..at]]) {
                assert!(strip(damaged).unwrap_or_default().len() <= damaged.len() + 8);
            }
        }
    }
}
