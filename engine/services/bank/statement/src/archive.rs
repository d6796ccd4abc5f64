//! Unpacks gzip and ZIP.

use crate::{
    File, MAX_LINES, MAX_UNPACKED_BYTES, Options, StatementError, csv,
    detect::{self, HEAD_BYTES, Kind},
};
use flate2::read::MultiGzDecoder;
use holdfast_tabular::{is_archive, is_packed};
use std::io::{Cursor, Read};
use zip::ZipArchive;

const MAX_MEMBERS: usize = 10_000;
/// The number of archives that may enclose a statement.
const MAX_DEPTH: usize = 2;
/// A member with one of these extensions is never skipped.
const EXTENSIONS: [&str; 13] = [
    "csv", "tsv", "xls", "xlsx", "sta", "mt940", "940", "942", "bai", "bai2", "ofx", "qfx", "qbo",
];

/// The start of an ACH file.
const NACHA: &[u8] = b"101";

type Archive<'a> = ZipArchive<Cursor<&'a [u8]>>;

/// Reads a statement file, or each statement file in a ZIP archive. The format is detected from the content.
///
/// # Errors
/// Rejects everything if any statement is invalid, ambiguous or incomplete, or if a limit is exceeded.
pub fn read(bytes: &[u8], options: &Options) -> Result<Vec<File>, StatementError> {
    let mut reader = Reader {
        options,
        files: Vec::new(),
        bytes_left: MAX_UNPACKED_BYTES,
        lines: 0,
    };
    reader.read(bytes, None, 0)?;
    if reader.files.is_empty() {
        return Err(StatementError::NoStatement);
    }
    Ok(reader.files)
}

/// Returns whether a file, or a member of an archive, begins like camt.052, camt.053, camt.054, MT940, MT942, BAI2 or
/// OFX. Tables are not recognised.
pub fn is_statement(bytes: &[u8]) -> bool {
    if !is_packed(bytes) {
        return Kind::of(bytes).is_statement();
    }
    if !is_archive(bytes) {
        return begins_as_statement(MultiGzDecoder::new(bytes));
    }
    open(bytes).is_ok_and(|mut archive| {
        (0..archive.len()).any(|index| archive.by_index(index).is_ok_and(begins_as_statement))
    })
}

fn begins_as_statement(source: impl Read) -> bool {
    let mut head = Vec::new();
    // `read` reports corrupt data. What precedes it still identifies the format.
    let _ = source.take(HEAD_BYTES as u64).read_to_end(&mut head);
    Kind::of(&head).is_statement()
}

fn corrupt(cause: impl ToString) -> StatementError {
    StatementError::Archive(cause.to_string())
}

fn open(bytes: &[u8]) -> Result<Archive<'_>, StatementError> {
    let archive = ZipArchive::new(Cursor::new(bytes)).map_err(corrupt)?;
    if archive.len() > MAX_MEMBERS {
        return Err(corrupt(format!("it has more than {MAX_MEMBERS} members")));
    }
    Ok(archive)
}

struct Reader<'a> {
    options: &'a Options,
    files: Vec<File>,
    bytes_left: u64,
    lines: usize,
}

impl Reader<'_> {
    /// Reads a file. `member` is its name if it is in a ZIP archive.
    fn read(
        &mut self,
        bytes: &[u8],
        member: Option<&str>,
        depth: usize,
    ) -> Result<(), StatementError> {
        if !is_packed(bytes) {
            return self.add(bytes, member);
        }
        if depth == MAX_DEPTH {
            return Err(corrupt("archives are nested too deeply"));
        }
        if !is_archive(bytes) {
            let content = self.unpack(MultiGzDecoder::new(bytes))?;
            return self.read(
                &content,
                member.map(|name| name.trim_end_matches(".gz")),
                depth + 1,
            );
        }

        let mut archive = open(bytes)?;
        if archive.index_for_name("xl/workbook.xml").is_some() {
            return self.add(bytes, member);
        }
        for index in 0..archive.len() {
            let name =
                String::from_utf8_lossy(archive.by_index_raw(index).map_err(corrupt)?.name_raw())
                    .into_owned();
            let base = name.rsplit(['/', '\\']).next().unwrap_or_default();
            if base.is_empty() || base.starts_with('.') || name.starts_with("__MACOSX/") {
                continue;
            }
            let content = archive
                .by_index(index)
                .map_err(corrupt)
                .and_then(|source| self.unpack(source));
            let result = content.and_then(|content| self.read(&content, Some(&name), depth + 1));
            result.map_err(|cause| StatementError::Member {
                name,
                cause: Box::new(cause),
            })?;
        }
        Ok(())
    }

    fn unpack(&mut self, source: impl Read) -> Result<Vec<u8>, StatementError> {
        let mut content = Vec::new();
        let length = source
            .take(self.bytes_left + 1)
            .read_to_end(&mut content)
            .map_err(corrupt)?;
        self.bytes_left = self
            .bytes_left
            .checked_sub(length as u64)
            .ok_or(StatementError::TooLarge)?;
        Ok(content)
    }

    fn add(&mut self, bytes: &[u8], member: Option<&str>) -> Result<(), StatementError> {
        if member.is_some_and(|name| self.is_attachment(name, bytes)) {
            return Ok(());
        }
        let file = detect::read(bytes, self.options)?;
        self.lines += file
            .statements
            .iter()
            .map(|statement| statement.lines.len())
            .sum::<usize>();
        if self.lines > MAX_LINES {
            return Err(StatementError::TooLong);
        }
        self.files.push(file);
        Ok(())
    }

    /// Returns whether neither the name nor the content of a member suggests a message from the bank. A status report
    /// or a return must not be dropped.
    fn is_attachment(&self, name: &str, bytes: &[u8]) -> bool {
        let extension = name
            .rsplit('.')
            .next()
            .unwrap_or_default()
            .to_ascii_lowercase();
        !EXTENSIONS.contains(&extension.as_str())
            && match Kind::of(bytes) {
                Kind::Other => !bytes.starts_with(NACHA) && !csv::has_header(bytes, self.options),
                _ => false,
            }
    }
}
