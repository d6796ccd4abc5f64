//! A sliding window over the decoded text of a stream.

use crate::{Charset, DecodeError, Encoding, encoding::Decoder};
use std::io::{self, BufRead, Read};

/// The size of each read. It is fixed so that the result does not depend on how the source chunks its bytes.
const BLOCK: usize = 256 << 10;

/// Whether more text may follow a window.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    /// The source may have more data.
    Open,
    /// The window reaches the end of the source.
    Final,
}

/// A sliding window over the text of a source. As a [`BufRead`], it returns UTF-8.
///
/// A [`DecodeError`] is returned as [`io::ErrorKind::InvalidData`].
pub struct Window<'a> {
    source: Box<dyn Read + 'a>,
    /// The bytes that are not yet decoded.
    raw: Vec<u8>,
    text: String,
    /// The length of the consumed part of `text`.
    start: usize,
    decoder: Decoder,
    ending: Ending,
}

fn invalid(error: DecodeError) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error)
}

fn read_block(source: &mut dyn Read, raw: &mut Vec<u8>) -> io::Result<Ending> {
    let length = source.take(BLOCK as u64).read_to_end(raw)?;
    Ok(match length {
        BLOCK => Ending::Open,
        _ => Ending::Final,
    })
}

impl<'a> Window<'a> {
    /// Reads the first block.
    pub fn open(mut source: impl Read + 'a, charset: Charset) -> io::Result<Window<'a>> {
        let mut raw = Vec::new();
        let ending = read_block(&mut source, &mut raw)?;
        let (decoder, mark) = Decoder::new(&raw, charset).map_err(invalid)?;
        raw.drain(..mark);

        let mut window = Window {
            decoder,
            source: Box::new(source),
            raw,
            text: String::new(),
            start: 0,
            ending,
        };
        window.decode().map(|()| window)
    }

    /// Returns the text that is not yet consumed.
    #[inline]
    pub fn text(&self) -> &str {
        &self.text[self.start..]
    }

    /// Returns whether more text may follow.
    #[inline]
    pub fn ending(&self) -> Ending {
        self.ending
    }

    /// Returns the legacy encoding that has been detected in the text so far, if any.
    pub fn guessed_encoding(&self) -> Option<&'static Encoding> {
        self.decoder.guessed
    }

    /// Reads blocks until the window has at least `length` bytes, or reaches the end.
    pub fn fill_to(&mut self, length: usize) -> io::Result<()> {
        self.text.drain(..std::mem::take(&mut self.start));
        while self.ending == Ending::Open && self.text.len() < length {
            self.ending = read_block(&mut self.source, &mut self.raw)?;
            self.decode()?;
        }
        Ok(())
    }

    /// Reads more text. The window doubles, so a caller that rescans it after each call still runs in linear time.
    pub fn fill(&mut self) -> io::Result<()> {
        self.fill_to(2 * self.text().len() + 1)
    }

    fn decode(&mut self) -> io::Result<()> {
        if self.ending == Ending::Open && self.decoder.needs_more(&self.raw) {
            self.ending = read_block(&mut self.source, &mut self.raw)?;
        }

        let is_last = self.ending == Ending::Final;
        let decoded = self.decoder.decode(&self.raw, is_last, &mut self.text);
        self.raw.clear();
        decoded.map_err(invalid)
    }
}

impl Read for Window<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.fill_buf()?.read(buffer)?;
        self.consume(length);
        Ok(length)
    }
}

impl BufRead for Window<'_> {
    #[inline]
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        if self.start == self.text.len() {
            self.fill()?;
        }
        Ok(&self.text.as_bytes()[self.start..])
    }

    #[inline]
    fn consume(&mut self, length: usize) {
        self.start += length;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::{RngExt, SeedableRng, seq::IndexedRandom};

    #[test]
    fn characters_split_across_blocks_decode_correctly() {
        let mut rng = rand_chacha::ChaCha8Rng::seed_from_u64(60);
        for round in 0..24 {
            let letters = &["ü", "€", "😀", "a", "\n"][..4 + round % 2];
            let mut text = "a".repeat(BLOCK - rng.random_range(0..9));
            text.extend((0..20).map(|_| *letters.choose(&mut rng).unwrap()));
            let bytes = match round % 3 {
                0 => format!("\u{FEFF}{}", &text[BLOCK / 2..])
                    .encode_utf16()
                    .flat_map(u16::to_le_bytes)
                    .collect(),
                _ => text.clone().into_bytes(),
            };

            let window = Window::open(&bytes[..], Charset::Detect).unwrap();
            let streamed = io::read_to_string(window).unwrap();
            assert!(
                streamed == crate::decode(&bytes, Charset::Detect).unwrap(),
                "round {round}"
            );
            assert!(text.ends_with(&streamed), "round {round}");
        }
    }

    #[test]
    fn a_legacy_encoding_is_detected_at_the_end_of_a_later_block() {
        let text = format!(
            "{}Это страница на русском языке",
            "\n".repeat(2 * BLOCK - 1)
        );
        let bytes = encoding_rs::WINDOWS_1251.encode(&text).0;

        let mut window = Window::open(&bytes[..], Charset::Detect).unwrap();
        assert!(io::read_to_string(&mut window).unwrap() == text);
        assert_eq!(window.guessed_encoding(), Some(encoding_rs::WINDOWS_1251));
    }
}
