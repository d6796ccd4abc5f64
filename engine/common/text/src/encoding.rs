//! Converts bytes to text.

use crate::detect::{Sample, detect};
use encoding_rs::{DecoderResult, Encoding, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};
use std::borrow::Cow;

/// What the caller knows about the encoding of some bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Charset {
    /// UTF-8, or UTF-16 with a byte order mark. For formats such as JSON and TOML, which allow nothing else.
    Utf8,
    /// Unknown. A byte order mark decides, or else the content.
    Detect,
    /// UTF-8 or else Windows-1252, unless there is a byte order mark. For bank files: their text identifies stored lines, so
    /// a line must not be read differently in a file with other neighbours.
    Western,
    /// The encoding that a user or a document declares.
    Exact(&'static Encoding),
}

impl From<Option<&'static Encoding>> for Charset {
    fn from(declared: Option<&'static Encoding>) -> Charset {
        declared.map_or(Charset::Detect, Charset::Exact)
    }
}

/// An error decoding text.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// The encoding label is unknown.
    #[error("unknown encoding `{0}`: use a label such as utf-8, utf-16, windows-1250 or shift_jis")]
    UnknownLabel(String),
    /// The byte order mark contradicts the requested encoding.
    #[error("the file has the byte order mark of {}, so it is not {}", .0.name(), .1.name())]
    Conflict(&'static Encoding, &'static Encoding),
    /// A line contains bytes that are invalid in the encoding.
    #[error("line {} is not {}: save the file as UTF-8", .0, .1.name())]
    Invalid(u64, &'static Encoding),
    /// One of the first four bytes is zero, and no encoding is declared.
    #[error("the file is binary, or UTF-16 without a byte order mark: save the file as UTF-8")]
    ZeroByte,
}

/// The result of [`decode_lossy`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decoded<'a> {
    /// The text, without a byte order mark.
    pub text: Cow<'a, str>,
    /// The encoding of the bytes.
    pub encoding: &'static Encoding,
    /// Whether any bytes were replaced with U+FFFD.
    pub had_errors: bool,
}

/// Looks up an encoding by its WHATWG label, such as `latin1`.
pub fn encoding_for(label: &str) -> Result<&'static Encoding, DecodeError> {
    Encoding::for_label_no_replacement(label.as_bytes())
        .ok_or_else(|| DecodeError::UnknownLabel(label.to_owned()))
}

/// Converts a whole file to text, and removes its byte order mark. UTF-8 is not copied.
pub fn decode(bytes: &[u8], charset: Charset) -> Result<Cow<'_, str>, DecodeError> {
    let (mut decoder, mark) = Decoder::new(bytes, charset)?;
    let bytes = &bytes[mark..];
    if decoder.encoding().is_none_or(|encoding| encoding == UTF_8)
        && let Ok(text) = str::from_utf8(bytes)
    {
        return Ok(Cow::Borrowed(text));
    }

    let mut text = String::new();
    decoder.decode(bytes, true, &mut text)?;
    Ok(Cow::Owned(text))
}

/// Like [`decode`], but reuses the buffer for UTF-8.
pub fn decode_owned(mut bytes: Vec<u8>, charset: Charset) -> Result<String, DecodeError> {
    let mark = match decode(&bytes, charset)? {
        Cow::Owned(text) => return Ok(text),
        Cow::Borrowed(text) => bytes.len() - text.len(),
    };
    bytes.drain(..mark);
    Ok(String::from_utf8(bytes).expect("only UTF-8 is borrowed"))
}

/// Like [`decode`], but as a browser does: a byte order mark overrides `charset`, and invalid bytes become U+FFFD. The
/// bytes may be the start of a longer file.
pub fn decode_lossy(bytes: &[u8], charset: Charset) -> Decoded<'_> {
    let encoding = match (Encoding::for_bom(bytes), charset) {
        (Some((marked, _)), _) => marked,
        (None, Charset::Utf8) => UTF_8,
        (None, Charset::Detect) => detect(Sample::of(bytes, false)),
        (None, Charset::Western) => western(Sample::of(bytes, false)),
        (None, Charset::Exact(encoding)) => encoding,
    };
    let (text, had_errors) = encoding.decode_with_bom_removal(bytes);
    Decoded {
        text,
        encoding,
        had_errors,
    }
}

fn western(sample: Sample<'_>) -> &'static Encoding {
    if sample.is_utf8() || sample.is_mostly_utf8() {
        UTF_8
    } else {
        WINDOWS_1252
    }
}

/// A decoder that works block by block.
pub(crate) struct Decoder {
    /// `None` while the encoding is undeclared, and all bytes have been ASCII.
    inner: Option<encoding_rs::Decoder>,
    charset: Charset,
    /// The number of line feeds so far.
    lines: u64,
    /// The detected encoding, unless it is UTF-8.
    pub guessed: Option<&'static Encoding>,
}

impl Decoder {
    /// Returns the decoder for a file with this first block, and the length of the byte order mark.
    pub fn new(begin: &[u8], charset: Charset) -> Result<(Decoder, usize), DecodeError> {
        let is_utf16 = |encoding| encoding == UTF_16LE || encoding == UTF_16BE;
        let (marked, mark) = Encoding::for_bom(begin).unzip();
        let encoding = match (marked, charset) {
            (Some(marked), Charset::Exact(declared)) => {
                // The label `utf-16` does not specify a byte order.
                if marked != declared && !(is_utf16(marked) && is_utf16(declared)) {
                    return Err(DecodeError::Conflict(marked, declared));
                }
                Some(marked)
            }
            (Some(marked), _) => Some(marked),
            (None, Charset::Exact(declared)) => Some(declared),
            (None, Charset::Utf8 | Charset::Detect | Charset::Western) => {
                // Zero bytes are valid in every encoding, so decoding would succeed with the wrong text.
                if begin.iter().take(4).any(|byte| *byte == 0) {
                    return Err(DecodeError::ZeroByte);
                }
                (charset == Charset::Utf8).then_some(UTF_8)
            }
        };

        let decoder = Decoder {
            inner: encoding.map(Encoding::new_decoder_without_bom_handling),
            charset,
            lines: 0,
            guessed: None,
        };
        Ok((decoder, mark.unwrap_or(0)))
    }

    fn encoding(&self) -> Option<&'static Encoding> {
        self.inner.as_ref().map(encoding_rs::Decoder::encoding)
    }

    /// Returns whether this block determines the encoding, and is too short for that unless it is the last one.
    pub fn needs_more(&self, block: &[u8]) -> bool {
        self.inner.is_none() && !block.is_ascii() && !Sample::of(block, false).is_full()
    }

    /// Appends the text of the next block.
    pub fn decode(
        &mut self,
        block: &[u8],
        is_last: bool,
        text: &mut String,
    ) -> Result<(), DecodeError> {
        if self.inner.is_none() && !block.is_ascii() {
            let sample = Sample::of(block, is_last);
            let mut encoding = if self.charset == Charset::Western {
                western(sample)
            } else {
                detect(sample)
            };
            if encoding.is_single_byte() && sample.is_mostly_utf8() {
                // No encoding fits the whole file. This reports the first line that is not UTF-8.
                encoding = UTF_8;
            }
            self.guessed = (encoding != UTF_8).then_some(encoding);
            self.inner = Some(encoding.new_decoder_without_bom_handling());
        }

        let start = text.len();
        let mut ascii = UTF_8.new_decoder_without_bom_handling();
        let decoder = self.inner.as_mut().unwrap_or(&mut ascii);
        let max_length = decoder.max_utf8_buffer_length_without_replacement(block.len());
        text.reserve(max_length.expect("a buffer in memory is far below usize::MAX"));
        let (result, _) = decoder.decode_to_string_without_replacement(block, text, is_last);

        self.lines += memchr::memchr_iter(b'\n', &text.as_bytes()[start..]).count() as u64;
        match result {
            DecoderResult::InputEmpty => Ok(()),
            _ => Err(DecodeError::Invalid(self.lines + 1, decoder.encoding())),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use encoding_rs::{EUC_JP, GBK, SHIFT_JIS, WINDOWS_1250, WINDOWS_1251};

    #[track_caller]
    fn assert_detected(encoding: &'static Encoding, text: &str) {
        let (bytes, _, is_unmappable) = encoding.encode(text);
        assert!(!is_unmappable, "{text}");
        assert_eq!(decode(&bytes, Charset::Detect).as_deref(), Ok(text));
    }

    #[test]
    fn a_byte_order_mark_selects_the_encoding_and_is_removed() {
        let text = "a,Jürgen\n„Maß“,5 €\n";
        let marked = format!("\u{FEFF}{text}");
        for bytes in [
            text.as_bytes().to_vec(),
            marked.as_bytes().to_vec(),
            marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
            marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        ] {
            for charset in [Charset::Utf8, Charset::Detect] {
                assert_eq!(decode(&bytes, charset).as_deref(), Ok(text));
                assert_eq!(decode_owned(bytes.clone(), charset).as_deref(), Ok(text));
                assert_eq!(decode_lossy(&bytes, charset).text, text);
            }
        }
    }

    #[test]
    fn western_files_are_read_as_windows_1252() {
        for text in [
            "a,Jürgen\n„Maß“,5 €\n",
            "JOSÉ\u{A0}\nMüller",
            "Café",
            "Crème;Muñoz;Søren",
            "rent,£5\n",
            "1\u{A0}234,50\u{A0}€",
            "It’s “quoted” – twice",
            "Größere Häuser, ‚ähnlich‘ und ‚älter‘, à côté de l’été",
        ] {
            assert_detected(WINDOWS_1252, text);
            assert_detected(WINDOWS_1252, &format!("{text}\n").repeat(500));
        }
    }

    #[test]
    fn other_legacy_encodings_are_detected() {
        assert_detected(WINDOWS_1250, "Zażółć gęślą jaźń, Łódź");
        assert_detected(WINDOWS_1250, "Příliš žluťoučký kůň úpěl ďábelské ódy");
        assert_detected(WINDOWS_1251, "n,city\n1,Москва\n");
        assert_detected(GBK, "这是一个中文网页，欢迎大家访问");
        for encoding in [SHIFT_JIS, EUC_JP] {
            assert_detected(encoding, "これは日本語のページです。");
        }
    }

    #[test]
    fn a_western_line_does_not_depend_on_the_rest_of_its_file() {
        let (prose, ..) = WINDOWS_1250.encode("Zażółć gęślą jaźń, Łódź");
        for rest in [&b""[..], &prose] {
            let file = [b"\xA3ukasz\n", rest].concat();
            assert!(
                decode(&file, Charset::Western)
                    .unwrap()
                    .starts_with("£ukasz\n")
            );
            assert!(
                decode_lossy(&file, Charset::Western)
                    .text
                    .starts_with("£ukasz\n")
            );
        }
        assert_eq!(
            decode("Łukasz".as_bytes(), Charset::Western).as_deref(),
            Ok("Łukasz")
        );

        let mixed = ["Jürgen\nMüller\n".as_bytes(), b"K\xF6ln\n"].concat();
        assert_eq!(
            decode(&mixed, Charset::Western),
            Err(DecodeError::Invalid(3, UTF_8))
        );
    }

    #[test]
    fn a_file_that_fits_no_encoding_is_rejected() {
        let mixed = ["Jürgen\nMüller\n".as_bytes(), b"K\xF6ln\n"].concat();
        assert_eq!(
            decode(&mixed, Charset::Detect),
            Err(DecodeError::Invalid(3, UTF_8))
        );
        assert_eq!(
            decode(b"a\0,\0b\0", Charset::Detect),
            Err(DecodeError::ZeroByte)
        );
        assert!(decode(b"K\xF6ln", Charset::Utf8).is_err());
        assert!(decode(b"\xFF\xFEa", Charset::Utf8).is_err());
    }

    #[test]
    fn lossy_decoding_accepts_a_truncated_character() {
        let decoded = decode_lossy(b"ab\xC3", Charset::Detect);
        assert_eq!(decoded.text, "ab\u{FFFD}");
        assert!(decoded.had_errors);
    }

    #[test]
    fn a_requested_encoding_is_used_or_the_text_is_rejected() {
        let read = |bytes: &[u8], label| {
            decode_owned(bytes.to_vec(), Charset::Exact(encoding_for(label)?))
        };
        assert_eq!(read(b"\xCC\xE8\xF0", "cp1251").as_deref(), Ok("Мир"));
        assert_eq!(read(b"\xFE\xFF\0a", "utf-16").as_deref(), Ok("a"));
        assert_eq!(read(b"\0a\0b", "utf-16be").as_deref(), Ok("ab"));
        assert_eq!(
            read(b"a\n\xFC", "utf-8"),
            Err(DecodeError::Invalid(2, UTF_8))
        );
        assert_eq!(
            read(b"\xEF\xBB\xBFa", "latin1"),
            Err(DecodeError::Conflict(UTF_8, WINDOWS_1252))
        );
        assert!(read(b"", "klingon").is_err());
    }
}
