//! Compresses and decompresses whole files in memory.

use flate2::{Compression, read::MultiGzDecoder, write::GzEncoder};
use std::{
    borrow::Cow,
    io::{Read, Write},
};

/// The gzip magic bytes.
pub const MAGIC: [u8; 2] = [0x1f, 0x8b];

/// Compresses bytes into one gzip member, at the fastest level.
pub(crate) fn zipped(bytes: &[u8]) -> Vec<u8> {
    let mut gzip = GzEncoder::new(Vec::new(), Compression::fast());
    let written = gzip.write_all(bytes);
    written
        .and_then(|()| gzip.finish())
        .expect("memory takes it")
}

/// Decompresses a sitemap if it is gzip data, regardless of its headers. The flag is true if the output is truncated,
/// at `max` bytes or by corrupt data.
pub fn unzipped(bytes: &[u8], max: u64) -> (Cow<'_, [u8]>, bool) {
    if !bytes.starts_with(&MAGIC) {
        return (Cow::Borrowed(bytes), false);
    }
    let mut text = Vec::new();
    // The output before the corruption is kept.
    let is_corrupt = MultiGzDecoder::new(bytes)
        .take(max)
        .read_to_end(&mut text)
        .is_err();
    let is_cut = is_corrupt || text.len() as u64 == max;
    (Cow::Owned(text), is_cut)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gzip_is_decompressed_up_to_the_size_limit() {
        let zipped = zipped(&[b'a'; 1000]);
        assert_eq!(
            unzipped(&zipped, 2000),
            (Cow::Owned(vec![b'a'; 1000]), false)
        );
        assert_eq!(unzipped(&zipped, 10), (Cow::Owned(vec![b'a'; 10]), true));
        assert!(unzipped(&zipped[..20], 2000).1);
        assert_eq!(
            unzipped(b"<urlset/>", 3),
            (Cow::Borrowed(&b"<urlset/>"[..]), false)
        );
    }
}
