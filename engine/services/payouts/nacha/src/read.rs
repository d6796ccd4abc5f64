//! Parses the file structure. An error rejects the file, a batch or an entry.

use crate::{
    file::{Batch, Entry, File},
    lines,
    record::{BLOCK, Fault, Record, is_digits},
    rules,
    totals::Totals,
};
use holdfast_text::{Charset, decode, decode_lossy};

/// Returns true if the first record looks like ACH. The file may still be invalid.
pub fn is_nacha(bytes: &[u8]) -> bool {
    let start = decode_lossy(&bytes[..bytes.len().min(1024)], Charset::Western).text;
    lines::split(&start).next().is_some_and(|(line, text)| {
        let record = Record::new(line, text, "");
        let digits = |first, last| is_digits(record.columns(first, last));
        match record.kind() {
            b'1' => {
                record.columns(35, 40) == "094101"
                    || digits(1, 3) && digits(5, 13) && digits(24, 29)
            }
            b'5' | b'6' => digits(1, 4) && digits(80, 94) && record.check_width().is_ok(),
            _ => false,
        }
    })
}

/// Parses a file, or several concatenated files. Invalid batches and entries are skipped and reported in
/// [`File::faults`].
///
/// # Errors
/// Returns the first error in the sequence of records, a file header or a file control. No part of such a file may be
/// used.
pub fn read(bytes: &[u8]) -> Result<File, Fault> {
    let text = decode(bytes, Charset::Western).map_err(|error| Fault {
        line: 1,
        record: "file",
        field: None,
        rule: error.to_string(),
    })?;
    let mut reader = Reader {
        lines: lines::split(&text),
        line: 1,
        records: 0,
    };
    let header = reader.expect("", "file header")?;
    let (mut file, mut next) = reader.file(header)?;
    while let Some(header) = next {
        let (other, following) = reader.file(header)?;
        file.batches.extend(other.batches);
        file.faults.extend(other.faults);
        file.joined.push((other.header, other.control));
        next = following;
    }
    file.faults.sort_by_key(|fault| fault.line);
    Ok(file)
}

struct Reader<I> {
    lines: I,
    /// The line number of the last record read.
    line: usize,
    /// The number of records read so far.
    records: u64,
}

impl<'a, I: Iterator<Item = (usize, &'a str)>> Reader<I> {
    fn next(&mut self, class: &str) -> Option<Record> {
        let (line, text) = self.lines.next()?;
        self.line = line;
        self.records += 1;
        Some(Record::new(line, text, class))
    }

    /// Returns the next record. At the end of the file, fails with an error that names `missing`.
    fn expect(&mut self, class: &str, missing: &'static str) -> Result<Record, Fault> {
        let record = self.next(class).filter(|record| !record.is_filler());
        record.ok_or_else(|| Fault {
            line: self.line,
            record: missing,
            field: None,
            rule: "the file ends without this record".into(),
        })
    }

    /// Reads one file, including its filler records. Also returns the record after it.
    fn file(&mut self, header: Record) -> Result<(File, Option<Record>), Fault> {
        if header.kind() != b'1' {
            return Err(header.fault(None, "a file must begin with a file header"));
        }
        rules::file_header(&header)?;
        let before = self.records - 1;
        let mut batches = Vec::new();
        let mut faults = Vec::new();
        let mut count = 0;
        let mut stated = Totals::default();
        let mut counted = Totals::default();
        let control = loop {
            let record = self.expect("", "file control")?;
            let batch = match record.kind() {
                b'5' => self.batch(record)?,
                b'9' => break record,
                _ => {
                    return Err(
                        record.fault(None, "a batch header or the file control must stand here")
                    );
                }
            };
            let mut totals = Totals::default();
            batch
                .entries
                .iter()
                .for_each(|entry| totals.add(entry.totals()));
            count += 1;
            stated.add(Totals::stated(&batch.control));
            counted.add(totals);
            batches.extend(accept(batch, totals, &mut faults));
        };
        let blocks = (self.records - before).div_ceil(BLOCK);
        let next = std::iter::from_fn(|| self.next("")).find(|record| !record.is_filler());
        let filled = (self.records - before - u64::from(next.is_some())).div_ceil(BLOCK);

        control.check_width()?;
        rules::total(&control, "batch_count", &[count])?;
        // An error in one batch affects either its entries or its control, and the other still matches the file
        // control.
        for ((field, counted), (_, stated)) in counted.fields().into_iter().zip(stated.fields()) {
            rules::total(&control, field, &[counted, stated])?;
        }
        rules::total(&control, "block_count", &[blocks, filled])?;
        Ok((
            File {
                header,
                batches,
                control,
                joined: Vec::new(),
                faults,
            },
            next,
        ))
    }

    fn batch(&mut self, header: Record) -> Result<Batch, Fault> {
        let class = header.class();
        if class == "ADV" {
            return Err(header.fault(
                Some("standard_entry_class_code"),
                "files of accounting advices (ADV) are not supported",
            ));
        }
        let mut entries: Vec<Entry> = Vec::new();
        loop {
            let record = self.expect(class, "batch control")?;
            match (record.kind(), entries.last_mut()) {
                (b'6', _) => entries.push(Entry {
                    detail: record,
                    addenda: Vec::new(),
                }),
                (b'7', Some(entry)) => entry.addenda.push(record),
                (b'7', None) => {
                    return Err(record.fault(None, "addenda must follow an entry detail"));
                }
                (b'8', _) => {
                    return Ok(Batch {
                        header,
                        entries,
                        control: record,
                    });
                }
                _ => {
                    return Err(record.fault(
                        None,
                        "an entry detail, addenda or the batch control must stand here",
                    ));
                }
            }
        }
    }
}

/// Returns the batch without its invalid entries, or `None` if the batch itself is invalid.
fn accept(mut batch: Batch, totals: Totals, faults: &mut Vec<Fault>) -> Option<Batch> {
    let mut passes = |result: Result<(), Fault>| result.map_err(|fault| faults.push(fault)).is_ok();
    if !passes(rules::batch_header(&batch.header)) {
        return None;
    }
    batch
        .entries
        .retain(|entry| passes(rules::entry(&batch.header, entry)));
    passes(rules::batch(&batch, totals)).then_some(batch)
}
