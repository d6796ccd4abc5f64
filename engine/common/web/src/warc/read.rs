use super::{Record, message::push_field};
use flate2::bufread::MultiGzDecoder;
use std::io::{self, BufRead, BufReader, Read};

/// The maximum size of a record's header, in bytes.
const HEAD_BYTES: u64 = 1 << 20;
/// The maximum size of a block that is read, in bytes.
const BLOCK_BYTES: u64 = 256 << 20;

/// An error that stops reading an archive.
#[derive(Debug, thiserror::Error)]
#[error("record {record}: {reason}")]
pub struct WarcError {
    /// The 1-based record number.
    pub record: u64,
    /// The cause.
    pub reason: String,
}

/// An iterator over the records of an archive of any version, compressed or not. It ends after the first error.
///
/// A block over 256 MiB is skipped: its record is returned without the block and digests, and is marked
/// `WARC-Truncated`.
pub struct Reader<'a> {
    input: Option<Box<dyn BufRead + Send + 'a>>,
    records: u64,
}

impl<'a> Reader<'a> {
    /// Creates a reader.
    pub fn new(input: impl Read + Send + 'a) -> io::Result<Reader<'a>> {
        let mut input = BufReader::new(input);
        let input: Box<dyn BufRead + Send> = match input.fill_buf()?.first() {
            Some(0x1f) => Box::new(BufReader::new(MultiGzDecoder::new(input))),
            _ => Box::new(input),
        };
        Ok(Reader {
            input: Some(input),
            records: 0,
        })
    }
}

impl Iterator for Reader<'_> {
    type Item = Result<Record, WarcError>;

    fn next(&mut self) -> Option<Self::Item> {
        self.records += 1;
        let read = read_record(self.input.as_mut()?).map_err(|error| {
            self.input = None;
            let reason = match error.kind() {
                io::ErrorKind::UnexpectedEof => {
                    "the file ends in the middle of the record".to_owned()
                }
                _ => error.to_string(),
            };
            WarcError {
                record: self.records,
                reason,
            }
        });
        read.transpose()
    }
}

fn read_record(input: &mut dyn BufRead) -> io::Result<Option<Record>> {
    let mut head = input.take(HEAD_BYTES);
    let mut line = Vec::new();
    while line.trim_ascii().is_empty() {
        line.clear();
        if head.read_until(b'\n', &mut line)? == 0 && head.limit() > 0 {
            return Ok(None);
        } else if head.limit() == 0 {
            break;
        }
    }
    if !line.starts_with(b"WARC/") {
        return Err(io::Error::other(
            "it does not begin with `WARC/`: this is not a web archive",
        ));
    }
    let mut record = Record::default();
    loop {
        line.clear();
        match head.read_until(b'\n', &mut line)? {
            0 if head.limit() == 0 => return Err(io::Error::other("its header exceeds 1 MiB")),
            0 => return Err(io::ErrorKind::UnexpectedEof.into()),
            _ if line.trim_ascii().is_empty() => break,
            _ => push_field(&mut record.fields, &line),
        }
    }
    let length = record
        .field("Content-Length")
        .and_then(|text| text.parse::<u64>().ok());
    let length = length.ok_or_else(|| io::Error::other("it has no Content-Length"))?;
    record
        .fields
        .retain(|(name, _)| !name.eq_ignore_ascii_case("Content-Length"));
    let read = if length > BLOCK_BYTES {
        record.fields.retain(|(name, _)| !name.ends_with("-Digest"));
        record = record.with("WARC-Truncated", "length");
        io::copy(&mut input.take(length), &mut io::sink())?
    } else {
        input.take(length).read_to_end(&mut record.block)? as u64
    };
    if read == length {
        Ok(Some(record))
    } else {
        Err(io::ErrorKind::UnexpectedEof.into())
    }
}
