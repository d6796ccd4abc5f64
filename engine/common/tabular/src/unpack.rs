//! Converts a file to text: unpacks gzip, zip and xlsx, rejects other known binary formats, and decodes.

use crate::{
    Error, Options,
    archive::{MAX_ARCHIVE_BYTES, corrupt},
    workbook,
};
use flate2::read::MultiGzDecoder;
use holdfast_text::{Charset, Encoding, Window};
use std::io::{self, Cursor, Read};
use zip::ZipArchive;

/// The number of bytes that identify a format.
const MAGIC_BYTES: u64 = 8;
const GZIP: &[u8] = b"\x1F\x8B";

/// Unpacks and decodes a stream.
pub fn open<'a>(source: impl Read + 'a, options: &Options) -> Result<Window<'a>, Error> {
    decode(unpack(source, options)?, options.encoding)
}

/// Unpacks and decodes a file in memory.
pub fn read(bytes: Vec<u8>, options: &Options) -> Result<String, Error> {
    read_as(bytes, options, Charset::Detect)
}

/// Like [`read`], with `charset` for a file whose encoding is not in `options`.
pub fn read_as(mut bytes: Vec<u8>, options: &Options, charset: Charset) -> Result<String, Error> {
    if is_packed(&bytes) || options.sheet.is_some() {
        let packed = std::mem::take(&mut bytes);
        unpack(&packed[..], options)?.read_to_end(&mut bytes)?;
    }
    reject_other_formats(&bytes)?;
    let charset = options.encoding.map_or(charset, Charset::Exact);
    Ok(holdfast_text::decode_owned(bytes, charset)?)
}

/// Decodes a stream that is already unpacked.
pub fn decode<'a>(
    source: impl Read + 'a,
    encoding: Option<&'static Encoding>,
) -> Result<Window<'a>, Error> {
    let (magic, source) = peek(source)?;
    reject_other_formats(&magic)?;
    Ok(Window::open(source, encoding.into())?)
}

/// Returns the magic bytes of a stream, and a reader for the whole stream.
pub fn peek(mut source: impl Read) -> io::Result<(Vec<u8>, impl Read)> {
    let mut magic = Vec::new();
    source.by_ref().take(MAGIC_BYTES).read_to_end(&mut magic)?;
    Ok((magic.clone(), Cursor::new(magic).chain(source)))
}

/// Returns whether a file with this prefix is a zip archive or an xlsx workbook.
pub fn is_archive(begin: &[u8]) -> bool {
    matches!(begin, [b'P', b'K', 3, 4, ..] | [b'P', b'K', 5, 6, ..])
}

/// Returns whether [`unpack`] transforms a file with this prefix.
pub fn is_packed(begin: &[u8]) -> bool {
    begin.starts_with(GZIP) || is_archive(begin)
}

/// Returns the decompressed gzip data, the only file of a zip archive, or a workbook's sheet as CSV. Any other stream
/// is unchanged.
pub fn unpack<'a>(source: impl Read + 'a, options: &Options) -> Result<Box<dyn Read + 'a>, Error> {
    let limit = options.max_unpacked_bytes.unwrap_or(u64::MAX);
    let (magic, source) = peek(source)?;
    if is_archive(&magic) {
        let archive = read_bounded(source, MAX_ARCHIVE_BYTES)?;
        let content = extract(&archive, options, limit.min(MAX_ARCHIVE_BYTES))?;
        return Ok(Box::new(Cursor::new(content)));
    }

    options.reject(&["sheet"], "a file that is not an .xlsx workbook")?;
    if !magic.starts_with(GZIP) {
        return Ok(Box::new(source));
    }
    Ok(Box::new(Gzip {
        decoder: MultiGzDecoder::new(source),
        length: 0,
        limit,
    }))
}

fn read_bounded(source: impl Read, limit: u64) -> Result<Vec<u8>, Error> {
    let mut bytes = Vec::new();
    if source.take(limit + 1).read_to_end(&mut bytes)? as u64 > limit {
        return Err(Error::TooLarge(limit));
    }
    Ok(bytes)
}

fn extract(bytes: &[u8], options: &Options, limit: u64) -> Result<Vec<u8>, Error> {
    let mut archive = ZipArchive::new(Cursor::new(bytes)).map_err(corrupt)?;
    if archive.index_for_name("xl/workbook.xml").is_some() {
        return workbook::to_csv(archive, options, limit);
    }
    options.reject(&["sheet"], "a file that is not an .xlsx workbook")?;

    let mut files = Vec::new();
    for index in 0..archive.len() {
        let entry = archive.by_index_raw(index).map_err(corrupt)?;
        // macOS adds metadata entries for each file.
        let name = entry.name_raw();
        if !entry.is_dir() && !name.starts_with(b"__MACOSX/") && !name.ends_with(b".DS_Store") {
            files.push(index);
        }
    }
    let [index] = files[..] else {
        return Err(Error::NotOneFile(files.len()));
    };

    let entry = archive.by_index(index).map_err(corrupt)?;
    read_bounded(entry, limit).map_err(|error| match error {
        Error::Io(cause) => corrupt(cause),
        other => other,
    })
}

/// A gzip decoder with a limit on the decompressed size.
struct Gzip<R> {
    decoder: MultiGzDecoder<R>,
    length: u64,
    limit: u64,
}

impl<R: Read> Read for Gzip<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let invalid = |message| io::Error::new(io::ErrorKind::InvalidData, message);
        let read = self.decoder.read(buffer);
        let read =
            read.map_err(|error| invalid(format!("cannot decompress gzip data: {error}")))?;

        self.length += read as u64;
        if self.length > self.limit {
            return Err(invalid(Error::TooLarge(self.limit).to_string()));
        }
        Ok(read)
    }
}

fn reject_other_formats(begin: &[u8]) -> Result<(), Error> {
    const UNPACK: &str = "unpack it first";
    const EXPORT: &str = "save the table as CSV";
    let (format, remedy) = match begin {
        _ if is_packed(begin) => ("a nested compressed file", UNPACK),
        [0xD0, 0xCF, 0x11, 0xE0, ..] => ("an .xls or encrypted workbook", EXPORT),
        [0x28, 0xB5, 0x2F, 0xFD, ..] => ("a zstd file", UNPACK),
        [0xFD, b'7', b'z', b'X', b'Z', ..] => ("an xz file", UNPACK),
        [b'B', b'Z', b'h', _, b'1', b'A', b'Y', ..] => ("a bzip2 file", UNPACK),
        [b'P', b'A', b'R', b'1', 0x15, ..] => ("a Parquet file", EXPORT),
        [b'%', b'P', b'D', b'F', ..] => ("a PDF file", EXPORT),
        [0xFF, 0xFE, 0, 0, ..] | [0, 0, 0xFE, 0xFF, ..] => ("text in UTF-32", "save it as UTF-8"),
        _ => return Ok(()),
    };
    Err(Error::Unsupported(format, remedy))
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use flate2::{Compression, write::GzEncoder};
    use std::io::Write;
    use zip::{ZipWriter, write::SimpleFileOptions};

    pub fn zip(files: &[(&str, &[u8])]) -> Vec<u8> {
        let mut writer = ZipWriter::new(Cursor::new(Vec::new()));
        for (name, content) in files {
            writer
                .start_file(*name, SimpleFileOptions::DEFAULT)
                .unwrap();
            writer.write_all(content).unwrap();
        }
        writer.finish().unwrap().into_inner()
    }

    #[test]
    fn compressed_files_are_unpacked_up_to_the_limit() {
        let text = "a,b\n".repeat(1000);
        let mut gzip = GzEncoder::new(Vec::new(), Compression::fast());
        gzip.write_all(text.as_bytes()).unwrap();
        let zip = zip(&[("a.csv", text.as_bytes()), ("__MACOSX/._a.csv", b"x")]);

        for file in [gzip.finish().unwrap(), zip] {
            let within =
                |file: &[u8], limit| read(file.into(), &Options::default().with_limit(limit));
            assert_eq!(within(&file, 4000).unwrap(), text);
            assert!(
                within(&file, 3999)
                    .unwrap_err()
                    .to_string()
                    .contains("3999 bytes")
            );
            assert!(within(&file[..file.len() - 5], 4000).is_err());
        }
    }

    #[test]
    fn an_archive_must_have_one_file() {
        let result = read(zip(&[("a", b"1"), ("b", b"2")]), &Options::default());
        assert!(matches!(result, Err(Error::NotOneFile(2))));
    }
}
