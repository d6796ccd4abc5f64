//! Detects an undeclared encoding with `chardetng`.

use chardetng::{EncodingDetector, Iso2022JpDetection, Utf8Detection};
use encoding_rs::{Encoding, UTF_8};

/// The number of bytes that determine the encoding.
const SAMPLE_BYTES: usize = 128 << 10;

/// With fewer distinct non-ASCII bytes, `chardetng` cannot tell the Latin encodings apart, and is told to expect
/// Windows-1252.
const MIN_DISTINCT_BYTES: usize = 10;

/// `chardetng` takes its hint as a top-level domain. This one stands for Windows-1252.
const WESTERN_HINT: &[u8] = b"de";

/// The euro sign, the no-break space and the pound sign of Windows-1252.
const AMOUNT_SYMBOLS: [u8; 3] = [0x80, 0xA0, 0xA3];

/// The part of a file that determines its encoding. It starts just before the first non-ASCII byte.
#[derive(Clone, Copy)]
pub(crate) struct Sample<'a> {
    bytes: &'a [u8],
    /// Whether the file ends with the sample.
    is_last: bool,
}

impl Sample<'_> {
    /// Takes the sample from a block that only ASCII precedes.
    pub fn of(block: &[u8], is_last: bool) -> Sample<'_> {
        // The detector scores pairs of letters, and looks back two bytes.
        let rest = &block[Encoding::ascii_valid_up_to(block).saturating_sub(2)..];
        Sample {
            bytes: &rest[..rest.len().min(SAMPLE_BYTES)],
            is_last: is_last && rest.len() <= SAMPLE_BYTES,
        }
    }

    /// Returns whether further bytes would not change the sample.
    pub fn is_full(self) -> bool {
        self.bytes.len() == SAMPLE_BYTES
    }

    /// Returns whether more non-ASCII characters are valid UTF-8 than invalid.
    pub fn is_mostly_utf8(self) -> bool {
        let mut valid = 0;
        let mut invalid = 0;
        for chunk in self.bytes.utf8_chunks() {
            valid += chunk.valid().chars().filter(|c| !c.is_ascii()).count();
            invalid += usize::from(!chunk.invalid().is_empty());
        }
        valid > invalid
    }

    /// Returns whether the sample is valid UTF-8, apart from a character that its end truncates.
    pub fn is_utf8(self) -> bool {
        match str::from_utf8(self.bytes) {
            Ok(_) => true,
            Err(error) => !self.is_last && error.error_len().is_none(),
        }
    }
}

/// Returns the encoding of a file without a byte order mark.
pub(crate) fn detect(sample: Sample<'_>) -> &'static Encoding {
    if sample.is_utf8() {
        return UTF_8;
    }

    let mut detector = EncodingDetector::new(Iso2022JpDetection::Deny);
    let mut is_seen = [false; 256];
    // Letters, and the trailing bytes of multibyte characters, start at 0x40.
    for run in sample.bytes.chunk_by(|a, b| (*a < 0x40) == (*b < 0x40)) {
        // The detector is trained on prose. It would take the `£` of each amount in a table for the word `Ł`.
        if run.iter().all(|byte| AMOUNT_SYMBOLS.contains(byte)) {
            continue;
        }
        detector.feed(run, false);
        for byte in run {
            is_seen[usize::from(*byte)] = true;
        }
    }
    detector.feed(&[], sample.is_last);

    let distinct = is_seen[0x80..].iter().filter(|is_seen| **is_seen).count();
    let hint = (distinct < MIN_DISTINCT_BYTES).then_some(WESTERN_HINT);
    detector.guess(hint, Utf8Detection::Deny)
}
