//! Finds the entries that the originator's bank rejects before it forwards them.
//!
//! Some banks send such entries back with `REJ0` and a four-digit code in columns 80 to 87. A rejected batch or file has
//! the same marker in its header.

use crate::{
    lines,
    record::{Record, is_digits},
};
use holdfast_text::{Charset, decode_lossy};

/// A rejected entry, or the header of a rejected batch or file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rejection {
    /// The bank's reason code, such as REJ06030. Each bank defines its own.
    pub code: String,
    /// The entry detail, or else the header. Its fields are not validated.
    pub record: Record,
}

/// Returns the rejections in a file, in file order, or none if the file ends before its file control.
///
/// The file need not be valid: a bank rejects an entry because it is invalid, and may keep the totals of the original
/// file. The caller must therefore compare each entry with the payment that it names.
pub fn rejections(bytes: &[u8]) -> Vec<Rejection> {
    let text = decode_lossy(bytes, Charset::Western).text;
    let mut found = Vec::new();
    let mut file_code = None;
    let mut batch_code = None;
    let mut is_complete = false;
    for (line, text) in lines::split(&text) {
        let record = Record::new(line, text, "");
        if record.is_filler() {
            continue;
        }
        is_complete = record.kind() == b'9';

        let record_code = code_of(&record);
        let code = match record.kind() {
            b'1' => {
                file_code.clone_from(&record_code);
                record_code
            }
            b'5' => {
                batch_code = record_code.clone().or(file_code.clone());
                record_code
            }
            b'6' => record_code.or(batch_code.clone()),
            _ => None,
        };
        // A header is reported too, because it also rejects the entries that the bank does not list.
        found.extend(code.map(|code| Rejection { code, record }));
    }

    if is_complete { found } else { Vec::new() }
}

fn code_of(record: &Record) -> Option<String> {
    let marker = record.columns(80, 87);
    let is_rejected = marker.strip_prefix("REJ0").is_some_and(is_digits);
    is_rejected.then(|| marker.to_owned())
}
