//! Decodes text files, also those in the code pages of Windows. Start with [`decode`].

use std::collections::BTreeSet;

use chardetng::{EncodingDetector, Iso2022JpDetection, Utf8Detection};
use encoding_rs::{Encoding, WINDOWS_1252};
use rebound_memory::reserve;
use rebound_text::error::FileError;

use super::{File, Notes};

/// How many bytes of lines that are not ASCII the detector looks at.
const SAMPLE_MAX: usize = 64 << 10;
/// The detector is believed if its code page reads this many different letters in another way than Windows-1252.
const LETTERS_LEAST: usize = 2;
/// No western word has this many letters with accents in a row. Cyrillic and Greek words look like that in Windows-1252.
const FOREIGN_RUN: usize = 4;

/// Decodes Unicode. Other text is in the `chosen` encoding, in the one that it names itself, or else in Windows-1252.
///
/// # Errors
///
/// If the text seems to be in another code page. The error suggests one, because only a person can tell.
pub fn decode(file: &File, chosen: Option<&'static Encoding>) -> Result<(String, Notes), FileError> {
    let mut notes = Notes::default();
    reserve(3 * file.bytes.len());
    let mut error = match rebound_text::text(&file.name, file.bytes.clone()) {
        Ok(text) => return Ok((text, notes)),
        Err(error) => error,
    };
    // A byte may become three, and the text is copied.
    reserve(6 * file.bytes.len());
    if let Some(encoding) = chosen.or_else(|| declared(&file.bytes)) {
        let text = encoding.decode_without_bom_handling_and_without_replacement(&file.bytes);
        let problem = format!("is neither Unicode nor {}", encoding.name());
        let text = text.ok_or_else(|| FileError::whole(&file.name, problem, "save the file as UTF-8"))?;
        notes.remark(format!("The text was read as {}.", encoding.name()));
        return Ok((with_line_feeds(&text), notes));
    }
    let western = WINDOWS_1252.decode_without_bom_handling(&file.bytes).0;
    let (sample, guess) = guess(&file.bytes);
    let [ours, theirs] =
        [WINDOWS_1252, guess].map(|encoding| encoding.decode_without_bom_handling(&sample).0);
    let words = |text| str::split(text, |c: char| c.is_ascii() && !c.is_ascii_alphabetic());
    // In western text, signs such as `£` that stand alone mislead the detector.
    let is_western = is_western(&western);
    let is_telling = |word: &str| !is_western || word.contains(|c: char| c.is_ascii_alphabetic());
    let pairs = words(&ours).zip(words(&theirs));
    let differing: Vec<_> = pairs
        .filter(|(ours, theirs)| ours != theirs && is_telling(ours))
        .collect();
    let letters = differing
        .iter()
        .flat_map(|(ours, theirs)| theirs.chars().filter(|letter| !ours.contains(*letter)));
    let other_letters = letters.collect::<BTreeSet<char>>().len();
    let example = differing.first();
    let option = format!("add `--encoding {}`", guess.name());
    if !is_western || other_letters >= LETTERS_LEAST {
        if let Some((_, word)) = example.filter(|_| !file.bytes.contains(&0)) {
            error.fix = format!(
                "if it has the word `{word}`, {option}; otherwise name another encoding, or {}",
                error.fix
            );
        }
        return Err(error);
    }
    notes.remark("The text was read as Windows-1252, because it is not Unicode.");
    if let Some((ours, theirs)) = example {
        notes.doubt(format!("If `{ours}` should be `{theirs}`, {option}."));
    }
    Ok((with_line_feeds(&western), notes))
}

fn with_line_feeds(text: &str) -> String {
    text.replace("\r\n", "\n").replace('\r', "\n")
}

/// The code page that a `.psa` file names in its first lines.
fn declared(bytes: &[u8]) -> Option<&'static Encoding> {
    let mut lines = bytes.split(|byte| *byte == b'\n').take(5);
    let number = lines.find_map(|line| line.strip_prefix(b"; Codepage="))?;
    Encoding::for_label(&[b"windows-", number].concat())
}

/// The first lines that are not ASCII, and their likeliest encoding.
fn guess(bytes: &[u8]) -> (Vec<u8>, &'static Encoding) {
    let lines = bytes.split_inclusive(|byte| *byte == b'\n');
    let telling = lines.filter(|line| !line.is_ascii()).flatten();
    let sample: Vec<u8> = telling.take(SAMPLE_MAX).copied().collect();
    let mut detector = EncodingDetector::new(Iso2022JpDetection::Deny);
    detector.feed(&sample, false);
    (sample, detector.guess(None, Utf8Detection::Deny))
}

/// False if text that was decoded as Windows-1252 has unexpected control characters, odd characters inside words, as in
/// `ma³y` and `MŸller`, or words of accents alone, as in `Ìîëîêî`.
fn is_western(text: &str) -> bool {
    let is_odd =
        |c: char| "¹²³¼½¾ŠŽŸ".contains(c) || !c.is_alphanumeric() && !"’‘´·®™–\u{a0}\u{ad}".contains(c);
    let mut before = [' '; 2];
    let mut run = 0;
    !text.chars().any(|after| {
        let [first, middle] = before;
        before = [middle, after];
        run = if !after.is_ascii() && after.is_alphabetic() {
            run + 1
        } else {
            0
        };
        let is_within = first.is_ascii_alphabetic() && after.is_ascii_lowercase();
        after == '\0'
            || run >= FOREIGN_RUN
            || !after.is_ascii() && after.is_control()
            || is_within && !middle.is_ascii() && is_odd(middle)
    })
}

#[cfg(test)]
mod tests {
    use encoding_rs::{SHIFT_JIS, WINDOWS_1250, WINDOWS_1251, WINDOWS_1253, WINDOWS_1254};

    use super::*;

    fn read(bytes: &[u8], chosen: Option<&'static Encoding>) -> Result<String, String> {
        let file = File {
            name: "a.csv".into(),
            bytes: bytes.to_vec(),
        };
        decode(&file, chosen)
            .map(|(text, _)| text)
            .map_err(|error| error.fix)
    }

    #[test]
    fn western_text_needs_no_option() {
        for text in [
            "Müller’s Käse, 5 m³, 3€",
            "1;Crème fraîche;Président\n",
            "1;Pâte à tartiner\n",
            "1;Piña colada;Señorío\n",
            "1;Rødgrød med fløde;Blåbær\n",
            "1;Pão de açúcar;Maçã\n",
            "1;Caffè;Tiramisù\n",
            "1;Jäätelö;£1.99\n",
            "1;Bœuf à l’ancienne\n",
            "1;¥198;£2\n",
        ] {
            assert_eq!(read(&WINDOWS_1252.encode(text).0, None).as_deref(), Ok(text));
        }
    }

    #[test]
    fn other_code_pages_are_suggested_and_then_read() {
        for (encoding, text) in [
            (WINDOWS_1251, "1;Кефир;Домик в деревне\n"),
            (WINDOWS_1253, "1;Γιαούρτι στραγγιστό\n"),
            (WINDOWS_1250, "1;Masło śmietankowe\n"),
            (WINDOWS_1250, "1;Čerstvé mléko;Kuřecí šunka\n"),
            (WINDOWS_1254, "1;Tam yağlı süzme yoğurt;Kırmızı ışık çayı\n"),
            (SHIFT_JIS, "1;おいしい牛乳\n"),
        ] {
            let bytes = encoding.encode(text).0;
            let fix = read(&bytes, None).expect_err(text);
            assert!(fix.contains(encoding.name()), "{text}: {fix}");
            assert_eq!(read(&bytes, Some(encoding)).as_deref(), Ok(text));
        }
    }

    #[test]
    fn text_of_dos_and_old_macs_is_refused() {
        for bytes in [
            b"M\x81ller".as_slice(),
            b"K\x84se",
            b"M\x9fller",
            b"K\x8ase",
            b"\x89PNG\r\n\x1a\n\0\0",
        ] {
            assert!(read(bytes, None).is_err(), "{bytes:?}");
        }
    }
}
