//! Writes the simplest valid Parquet file: one row group, and for each column one uncompressed page of plain values.
//!
//! Every run of the simulator writes such a file, and the `parquet` crate would slow the first build of xtask.
//! The numbers of fields and enums are those of the format's `parquet.thrift`.

use super::{Cells, Named};

const MAGIC: &[u8] = b"PAR1";

// Physical types.
const INT64: i32 = 2;
const BYTE_ARRAY: i32 = 6;
// Converted types.
const UTF8: i32 = 0;
const UINT_64: i32 = 14;
// Encodings.
const PLAIN: i32 = 0;
const RLE: i32 = 3;

const OPTIONAL: i32 = 1;
const DATA_PAGE: i32 = 0;
const UNCOMPRESSED: i32 = 0;

/// Encodes columns of equal length.
pub(super) fn encode(columns: &[Named]) -> Vec<u8> {
    use Thrift::{I32, I64, List, Struct, Text};

    let rows = columns.first().map_or(0, |(_, cells)| cells.len());
    let mut file = MAGIC.to_vec();
    let root = Struct(vec![(4, Text("records")), (5, size(columns.len()))]);
    let mut schema = vec![root];
    let mut chunks = Vec::new();

    for (name, cells) in columns {
        let (physical, converted) = match cells {
            Cells::Text(_) => (BYTE_ARRAY, UTF8),
            Cells::Numbers(_) => (INT64, UINT_64),
        };
        schema.push(Struct(vec![
            (1, I32(physical)),
            (3, I32(OPTIONAL)),
            (4, Text(name)),
            (6, I32(converted)),
        ]));

        let offset = file.len();
        write_page(&mut file, cells);
        let length = file.len() - offset;
        let metadata = Struct(vec![
            (1, I32(physical)),
            (2, List(vec![I32(PLAIN), I32(RLE)])),
            (3, List(vec![Text(name)])),
            (4, I32(UNCOMPRESSED)),
            (5, I64(rows)),
            (6, I64(length)),
            (7, I64(length)),
            (9, I64(offset)),
        ]);
        chunks.push(Struct(vec![(2, I64(offset)), (3, metadata)]));
    }

    let footer_offset = file.len();
    let row_group = Struct(vec![
        (1, List(chunks)),
        (2, I64(footer_offset - MAGIC.len())),
        (3, I64(rows)),
    ]);
    let footer = Struct(vec![
        (1, I32(1)),
        (2, List(schema)),
        (3, I64(rows)),
        (4, List(vec![row_group])),
    ]);
    footer.write(&mut file);
    file.extend(length_prefix(file.len() - footer_offset));
    file.extend(MAGIC);
    file
}

/// Writes a page: its header, one bit per row that says whether it has a value, and the values.
fn write_page(file: &mut Vec<u8>, cells: &Cells) {
    use Thrift::{I32, Struct};

    let mut page = Vec::new();
    match cells {
        Cells::Text(cells) => {
            write_levels(&mut page, cells);
            for text in cells.iter().flatten() {
                page.extend(length_prefix(text.len()));
                page.extend(text.as_bytes());
            }
        }
        Cells::Numbers(cells) => {
            write_levels(&mut page, cells);
            page.extend(cells.iter().flatten().flat_map(|cell| cell.to_le_bytes()));
        }
    }

    let encodings = Struct(vec![
        (1, size(cells.len())),
        (2, I32(PLAIN)),
        (3, I32(RLE)),
        (4, I32(RLE)),
    ]);
    let header = Struct(vec![
        (1, I32(DATA_PAGE)),
        (2, size(page.len())),
        (3, size(page.len())),
        (5, encodings),
    ]);
    header.write(file);
    file.extend(page);
}

/// Writes the definition levels as runs: 1 for values, 0 for nulls.
fn write_levels<T>(page: &mut Vec<u8>, cells: &[Option<T>]) {
    let mut levels = Vec::new();
    for run in cells.chunk_by(|left, right| left.is_some() == right.is_some()) {
        write_varint(&mut levels, (run.len() as u64) << 1);
        levels.push(run[0].is_some().into());
    }
    page.extend(length_prefix(levels.len()));
    page.extend(levels);
}

fn size(count: usize) -> Thrift<'static> {
    Thrift::I32(count.try_into().expect("a column is smaller than 2 GB"))
}

fn length_prefix(length: usize) -> [u8; 4] {
    let length = u32::try_from(length).expect("a column is smaller than 2 GB");
    length.to_le_bytes()
}

fn write_varint(out: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

/// A value of Thrift's compact protocol. No number is negative, and no list is empty.
enum Thrift<'a> {
    I32(i32),
    I64(usize),
    Text(&'a str),
    List(Vec<Thrift<'a>>),
    /// Fields with their numbers, in ascending order and at most 15 apart.
    Struct(Vec<(u8, Thrift<'a>)>),
}

impl Thrift<'_> {
    fn tag(&self) -> u8 {
        match self {
            Thrift::I32(_) => 5,
            Thrift::I64(_) => 6,
            Thrift::Text(_) => 8,
            Thrift::List(_) => 9,
            Thrift::Struct(_) => 12,
        }
    }

    fn write(&self, out: &mut Vec<u8>) {
        match self {
            // The lowest bit is the sign.
            Thrift::I32(number) => write_varint(out, (*number as u64) << 1),
            Thrift::I64(number) => write_varint(out, (*number as u64) << 1),
            Thrift::Text(text) => {
                write_varint(out, text.len() as u64);
                out.extend(text.as_bytes());
            }
            Thrift::List(items) => {
                // A length of 15 or more follows the tag.
                out.push((items.len().min(15) as u8) << 4 | items[0].tag());
                if items.len() >= 15 {
                    write_varint(out, items.len() as u64);
                }
                items.iter().for_each(|item| item.write(out));
            }
            Thrift::Struct(fields) => {
                let mut previous = 0;
                for (number, value) in fields {
                    out.push((number - previous) << 4 | value.tag());
                    value.write(out);
                    previous = *number;
                }
                out.push(0);
            }
        }
    }
}
