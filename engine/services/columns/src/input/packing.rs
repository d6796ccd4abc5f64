//! Compressed files, and texts in UTF-16 or with the line ends of old Macs.

use super::READ_BYTES;
use crate::{job::Job, spool::Spool};
use encoding_rs::{UTF_8, UTF_16BE, UTF_16LE};
use holdfast_columnar::{
    Exchange,
    sql::{ErrorKind, Result},
};
use std::io::{self, BufRead, BufReader, Read};

/// Reads frames of LZ4 that follow each other.
struct Frames<R: BufRead>(Option<lz4::Decoder<R>>);

impl<R: BufRead> Read for Frames<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while let Some(mut frame) = self.0.take() {
            let read = frame.read(buffer)?;
            if read > 0 {
                self.0 = Some(frame);
                return Ok(read);
            }
            let (mut rest, ended) = frame.finish();
            ended.map_err(|_| io::Error::from(io::ErrorKind::UnexpectedEof))?;
            self.0 = if rest.fill_buf()?.is_empty() {
                None
            } else {
                Some(lz4::Decoder::new(rest)?)
            };
        }
        Ok(0)
    }
}

/// Copies a stream into a spool. `change` gets each piece, and an empty one at the end.
fn copy(
    job: &Job<'_, '_>,
    mut from: impl Read,
    mut change: impl FnMut(&[u8]) -> Vec<u8>,
) -> Result<Spool> {
    let (mut to, mut buffer) = (Spool::new(job.columns), vec![0; READ_BYTES]);
    loop {
        job.check()?;
        let read = from.read(&mut buffer).map_err(|error| {
            ErrorKind::Value.because(format!("the data cannot be unpacked: {error}"))
        })?;
        to.add(*job.disk.borrow_mut(), &change(&buffer[..read]))?;
        if read == 0 {
            return Ok(to);
        }
    }
}

/// Unpacks gzip, zstd or LZ4. `None`: it is none of them.
pub(crate) fn unpacked(job: &Job<'_, '_>, spool: &Spool) -> Result<Option<Spool>> {
    let (begin, packed) = (
        spool.read(*job.disk.borrow_mut(), 0, 4)?,
        BufReader::with_capacity(READ_BYTES, spool.reader(job.disk, 0)),
    );
    unpacker(&begin, packed)?
        .map(|plain| copy(job, plain, <[u8]>::to_vec))
        .transpose()
}

/// Returns the content of a stream that begins so. `None`: it is not compressed.
pub(super) fn unpacker<'a>(
    begin: &[u8],
    packed: impl BufRead + 'a,
) -> Result<Option<Box<dyn Read + 'a>>> {
    Ok(Some(match begin[..] {
        [0x1f, 0x8b, ..] => Box::new(flate2::bufread::MultiGzDecoder::new(packed)),
        [0x28, 0xb5, 0x2f, 0xfd, ..] => Box::new(zstd::Decoder::with_buffer(packed)?),
        [0x04, 0x22, 0x4d, 0x18, ..] => Box::new(Frames(Some(lz4::Decoder::new(packed)?))),
        [b'P', b'K', 3, 4, ..] | [0xd0, 0xcf, 0x11, 0xe0, ..] => {
            return Err(ErrorKind::Unsupported
                .because("the file is a ZIP archive or a workbook; unpack it, or save it as CSV"));
        }
        _ => return Ok(None),
    }))
}

/// Rewrites a text so that it is ASCII-compatible and its lines end with line feeds. `None`: it is so already.
pub(super) fn recoded(job: &Job<'_, '_>, spool: &Spool) -> Result<Option<Spool>> {
    let begin = spool.read(*job.disk.borrow_mut(), 0, READ_BYTES)?;
    recoder(&begin)
        .map(|recode| copy(job, spool.reader(job.disk, 0), recode))
        .transpose()
}

/// Returns the function that rewrites each piece of a text that begins so, and an empty one at the end.
pub(super) fn recoder(begin: &[u8]) -> Option<impl FnMut(&[u8]) -> Vec<u8> + use<>> {
    let encoding = match begin[..] {
        _ if Exchange::of(begin).is_some() => return None,
        [0xff, 0xfe, ..] | [1..=255, 0, 1..=255, 0, ..] => UTF_16LE,
        [0xfe, 0xff, ..] | [0, 1..=255, 0, 1..=255, ..] => UTF_16BE,
        _ => UTF_8,
    };
    let has_returns_only = begin.contains(&b'\r') && !begin.contains(&b'\n');
    let mut decoder = (encoding != UTF_8).then(|| encoding.new_decoder());
    if decoder.is_none() && !has_returns_only {
        return None;
    }
    let recode = move |piece: &[u8]| {
        let bytes = decoder.as_mut().map_or_else(
            || piece.to_vec(),
            |decoder| {
                let mut text = String::with_capacity(2 * piece.len() + 16);
                let _ = decoder.decode_to_string(piece, &mut text, piece.is_empty());
                text.into_bytes()
            },
        );
        bytes
            .into_iter()
            .map(|byte| {
                if has_returns_only && byte == b'\r' {
                    b'\n'
                } else {
                    byte
                }
            })
            .collect()
    };
    Some(recode)
}
