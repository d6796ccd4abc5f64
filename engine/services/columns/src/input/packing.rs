//! Compressed files.

use super::{READ_BYTES, table_error};
use crate::{job::Job, spool::Spool};
use holdfast_sql::{ErrorKind, Result};
use holdfast_tabular::Options;
use std::io::{self, BufRead, BufReader, Read};

const ZSTD: &[u8] = b"\x28\xB5\x2F\xFD";
const LZ4: &[u8] = b"\x04\x22\x4D\x18";

/// Reads concatenated LZ4 frames.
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

/// Copies a stream into a spool.
fn copy(job: &Job<'_, '_>, mut from: impl Read) -> Result<Spool> {
    let mut to = Spool::new(job.columns);
    let mut buffer = vec![0; READ_BYTES];
    loop {
        job.check()?;
        let read = from.read(&mut buffer).map_err(|error| {
            ErrorKind::Value.because(format!("cannot decompress the data: {error}"))
        })?;
        to.add(*job.disk.borrow_mut(), &buffer[..read])?;
        if read == 0 {
            return Ok(to);
        }
    }
}

/// Unpacks gzip, zip, xlsx, zstd or LZ4. Returns `None` for any other format.
pub(crate) fn unpacked(
    job: &Job<'_, '_>,
    spool: &Spool,
    options: &Options,
) -> Result<Option<Spool>> {
    let begin = spool.read(*job.disk.borrow_mut(), 0, 4)?;
    if !holdfast_tabular::is_packed(&begin) {
        options
            .reject(&["sheet"], "a file that is not an .xlsx workbook")
            .map_err(table_error)?;
        if !begin.starts_with(ZSTD) && !begin.starts_with(LZ4) {
            return Ok(None);
        }
    }

    let packed = BufReader::with_capacity(READ_BYTES, spool.reader(job.disk, 0));
    copy(job, unpack(&begin, packed, options)?).map(Some)
}

/// Decompresses a stream, detecting its format from the first bytes in `begin`.
pub(super) fn unpack<'a>(
    begin: &[u8],
    packed: impl BufRead + 'a,
    options: &Options,
) -> Result<Box<dyn Read + 'a>> {
    Ok(match begin.get(..4) {
        Some(ZSTD) => Box::new(zstd::Decoder::with_buffer(packed)?),
        Some(LZ4) => Box::new(Frames(Some(lz4::Decoder::new(packed)?))),
        _ => holdfast_tabular::unpack(packed, options).map_err(table_error)?,
    })
}
