use image::codecs::jpeg::JpegEncoder;

use super::*;

fn sample() -> Vec<u8> {
    let image = RgbImage::from_fn(24, 16, |x, y| {
        [(x * 37) as u8, (y * 59) as u8, (x * y * 11) as u8].into()
    });
    let mut bytes = Vec::new();
    JpegEncoder::new_with_quality(&mut bytes, 80)
        .encode_image(&image)
        .unwrap();
    bytes
}

fn decode(bytes: &[u8]) -> Result<Upright, Error> {
    Ok(Jpeg::read(bytes)?.decode()?.unwrap())
}

fn segment(code: u8, body: &[u8]) -> Vec<u8> {
    [&[0xff, code][..], &(body.len() as u16 + 2).to_be_bytes(), body].concat()
}

/// The beginning of a grey JPEG in which the bit 0 means "no difference" and "end of block".
fn grey_header(frame: u8, width: u16, height: u16) -> Vec<u8> {
    let table = |class: u8| segment(0xc4, &[&[class, 1][..], &[0; 16]].concat());
    let size = [height.to_be_bytes(), width.to_be_bytes()].concat();
    [
        vec![0xff, 0xd8],
        segment(0xdb, &[&[0][..], &[1; 64]].concat()),
        segment(frame, &[&[8][..], &size, &[1, 1, 0x11, 0]].concat()),
        table(0x00),
        table(0x10),
    ]
    .concat()
}

fn scan(first: u8, last: u8, bytes: usize) -> Vec<u8> {
    [segment(0xda, &[1, 1, 0, first, last, 0]), vec![0; bytes]].concat()
}

#[test]
fn a_whole_picture_is_read_whatever_follows_it() {
    let whole = sample();
    let wanted = decode(&whole).unwrap().image;
    let video = b"\0\0\0\x18ftypmp42\xff\xe1\xff\xff\xff\xd9";
    for picture in [&whole[..], &whole[..whole.len() - 1], &whole[..whole.len() - 2]] {
        for behind in [&[][..], &whole, &[0; 500]] {
            assert_eq!(decode(&[picture, behind].concat()).unwrap().image, wanted);
        }
    }
    for picture in [&whole[..], &whole[..whole.len() - 2]] {
        assert_eq!(decode(&[picture, video].concat()).unwrap().image, wanted);
    }
}

#[test]
fn a_picture_that_lacks_data_is_refused_whatever_follows_it() {
    let whole = sample();
    let is_cut = |bytes: &[u8]| matches!(decode(bytes), Err(Error::CutShort));
    for len in 2..whole.len() - 3 {
        assert!(is_cut(&whole[..len]), "{len} of {} bytes", whole.len());
    }
    let max = &whole[..whole.len() - 40];
    assert!(
        is_cut(&[max, &whole].concat()),
        "a gain map's end is not the picture's"
    );
    assert!(
        is_cut(&[max, &[0; 4096]].concat()),
        "a file that was never filled"
    );
}

#[test]
fn a_progressive_picture_needs_all_its_scans() {
    let coarse = [grey_header(0xc2, 64, 8), scan(0, 0, 1)].concat();
    assert!(matches!(decode(&coarse), Err(Error::CutShort)));
    let fine = [coarse, scan(1, 63, 1)].concat();
    assert_eq!(decode(&fine).unwrap().size, (64, 8));
}

#[test]
fn a_picture_beyond_full_size_is_reduced_and_keeps_its_size() {
    let (width, height) = (9248, 6936);
    let turn_right = b"Exif\0\0MM\0*\0\0\0\x08\0\x01\x01\x12\0\x03\0\0\0\x01\0\x06\0\0\0\0\0\0";
    let blocks = usize::from(width / 8) * usize::from(height / 8);
    let header = [grey_header(0xc0, width, height), segment(0xe1, turn_right)].concat();
    let upright = decode(&[header, scan(0, 63, blocks / 4), END.to_vec()].concat()).unwrap();
    assert_eq!((upright.size, upright.reduction), ((6936, 9248), 2));
    assert_eq!(upright.image.dimensions(), (3468, 4624));
}
