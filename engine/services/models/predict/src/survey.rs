//! Finds the columns of an input, and how their values are written.

use crate::{
    Result,
    source::{Cell, Rows, Source},
};
use holdfast_columnar::sql::Type;
use holdfast_columns::file::{is_blank, number};
use std::path::{Path, PathBuf};

/// The digits that every 64-bit float holds exactly.
const EXACT_DIGITS: usize = 15;
/// The numbers of a column that decide on its decimal mark.
const ENOUGH_PROOFS: u32 = 100;

/// The narrowest kind that holds the cells of a text file's column unchanged.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Kind {
    #[default]
    Empty,
    Bool,
    Integer,
    /// A whole number of JSON that no float holds.
    Long,
    Float,
    Text,
}

/// The mark before the fraction of a number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Mark {
    #[default]
    Point,
    Comma,
    /// 1.234 has a fraction, but nothing tells what 1,234 means.
    LikelyPoint,
    /// Nothing tells what either means.
    Unknown,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Column {
    pub name: String,
    /// Its place among the cells of a row.
    pub at: usize,
    /// Its type, in a Parquet file.
    pub ty: Option<Type>,
    pub kind: Kind,
    /// Whether its first value is a list. `None` if it has no value.
    pub has_lists: Option<bool>,
    /// True for the index of a data frame.
    pub is_index: bool,
    pub mark: Mark,
    /// The numbers that can be read only with a point, and only with a comma.
    proofs: [u32; 2],
}

/// The columns and the number of rows of an input.
pub(crate) struct Survey {
    pub path: PathBuf,
    expected: Vec<String>,
    pub columns: Vec<Column>,
    /// The number of rows, without empty ones at the end.
    pub rows: u64,
    /// False for a table without a header.
    pub has_names: bool,
    pub is_json: bool,
    /// True for CSV, whose header is only a row that looks like one.
    pub is_table: bool,
}

impl Kind {
    /// A cell of a table is a number only if the number, written again, gives the same digits.
    fn of_text(text: &str) -> Kind {
        let unsigned = text.strip_prefix('-').unwrap_or(text);
        let is_digits =
            |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
        let (digits, exponent) = match unsigned.bytes().position(|byte| byte == b'e') {
            Some(at) => (&unsigned[..at], Some(&unsigned[at + 1..])),
            None => (unsigned, None),
        };
        let (whole, fraction) = match digits.bytes().position(|byte| byte == b'.') {
            Some(at) => (&digits[..at], Some(&digits[at + 1..])),
            None => (digits, None),
        };
        let is_plain = is_digits(whole)
            && (whole == "0" || !whole.starts_with('0'))
            && fraction.is_none_or(|part| part == "0" || is_digits(part) && !part.ends_with('0'))
            && exponent.is_none_or(|part| {
                part.len() <= 3 && part.strip_prefix(['+', '-']).is_some_and(is_digits)
            });
        let comes_back = || {
            digits
                .parse::<f64>()
                .is_ok_and(|number| number.to_string() == digits)
        };
        match (fraction, exponent) {
            _ if !is_plain || text == "-0" => Kind::Text,
            (None, None) if whole.len() <= EXACT_DIGITS => Kind::Integer,
            (None, None) => Kind::Text,
            _ if digits.len() <= EXACT_DIGITS + 1 || comes_back() => Kind::Float,
            (_, Some(_)) if digits.len() <= EXACT_DIGITS + 3 => Kind::Float,
            _ => Kind::Text,
        }
    }

    fn of_json(text: &str) -> Kind {
        match text.parse::<i64>() {
            Ok(_) if text.len() <= EXACT_DIGITS => Kind::Integer,
            Ok(_) => Kind::Long,
            _ if matches!(text, "true" | "false") => Kind::Bool,
            _ if !text.starts_with(['[', '{']) && text.contains(['.', 'e', 'E']) => Kind::Float,
            _ => Kind::Text,
        }
    }

    fn with(self, other: Kind) -> Kind {
        match (self, other) {
            _ if self == other => self,
            (Kind::Empty, kind) => kind,
            (Kind::Integer, kind @ (Kind::Long | Kind::Float))
            | (kind @ (Kind::Long | Kind::Float), Kind::Integer) => kind,
            _ => Kind::Text,
        }
    }
}

impl Column {
    fn see(&mut self, cell: &Cell<'_>, delimiter: Option<u8>) {
        let (Cell::Text(text) | Cell::Json(text)) = *cell else {
            return;
        };
        self.kind = match cell {
            _ if self.kind == Kind::Text => Kind::Text,
            Cell::Text("") if delimiter.is_some() => self.kind,
            Cell::Text(_) if delimiter.is_some() => self.kind.with(Kind::of_text(text)),
            Cell::Json(_) => self.kind.with(Kind::of_json(text)),
            _ => Kind::Text,
        };
        if self.has_lists.is_none() && !is_blank(text.trim()) {
            self.has_lists = Some(text.trim().starts_with('[') && text.trim().ends_with(']'));
        }
        let is_open = self.proofs[0] + self.proofs[1] < ENOUGH_PROOFS;
        if is_open && text.len() < 40 && matches!(cell, Cell::Text(_)) && text.contains(['.', ','])
        {
            match [b'.', b','].map(|mark| number(text.trim(), mark).is_some()) {
                [true, false] => self.proofs[0] += 1,
                [false, true] => self.proofs[1] += 1,
                _ => {}
            }
        }
    }
}

/// Gives each column the mark that its own numbers prove, or else those of the other columns.
fn choose_marks(columns: &mut [Column], delimiter: Option<u8>) {
    let is_proven = |mark: usize| {
        columns
            .iter()
            .any(|column| column.proofs[mark] > column.proofs[1 - mark])
    };
    let usual = match (is_proven(0), is_proven(1), delimiter) {
        (true, false, _) | (false, false, Some(b',')) => Mark::Point,
        (false, true, Some(b';' | b'\t' | b'|')) => Mark::Comma,
        (.., Some(b';')) => Mark::Unknown,
        _ => Mark::LikelyPoint,
    };
    for column in columns {
        column.mark = match column.proofs {
            [0, 0] => usual,
            [points, commas] if commas > points => Mark::Comma,
            _ => Mark::Point,
        };
    }
}

impl Survey {
    /// Reads the whole input. A first row with one of the `expected` names is a header.
    pub fn of(path: &Path, expected: Vec<String>) -> Result<Survey> {
        let (mut source, mut columns, mut rows) = (Source::open(path, &expected)?, Vec::new(), 0);
        let (delimiter, has_names) = match &source.rows {
            Rows::Text(text) => (text.delimiter(), text.has_names()),
            Rows::Typed { fields, .. } => {
                let column = |name: &str, ty: Type| Column {
                    name: name.to_owned(),
                    ty: Some(ty),
                    has_lists: (!matches!(ty, Type::Text | Type::Json)).then_some(false),
                    ..Column::default()
                };
                columns.extend(fields.iter().map(|field| column(&field.name, field.ty)));
                (None, true)
            }
        };
        let mut is_read = true;
        while is_read {
            is_read = source.advance()?;
            let mut is_empty = !is_read;
            if let Rows::Text(text) = &source.rows {
                let column = |name: &String| Column {
                    name: name.clone(),
                    ..Column::default()
                };
                columns.extend(text.names()[columns.len()..].iter().map(column));
                is_empty |= text.is_empty();
            }
            if !is_empty {
                rows = source.number;
                for (at, column) in columns.iter_mut().enumerate() {
                    column.see(&source.cell(at), delimiter);
                }
            }
        }
        choose_marks(&mut columns, delimiter);
        Ok(Survey {
            path: path.to_owned(),
            expected,
            columns: named(columns),
            rows,
            has_names,
            is_json: delimiter.is_none() && matches!(source.rows, Rows::Text(_)),
            is_table: delimiter.is_some(),
        })
    }

    /// Opens the input before its first row.
    pub fn source(&self) -> Result<Source> {
        Source::open(&self.path, &self.expected)
    }
}

/// Gives columns their places and names, and drops those that come from a separator at the end of each line.
fn named(mut columns: Vec<Column>) -> Vec<Column> {
    for (at, column) in columns.iter_mut().enumerate() {
        column.at = at;
        column.is_index = column.name.starts_with("__index_level_")
            || column.name.starts_with("Unnamed: 0")
            || at == 0 && column.name.is_empty();
    }
    columns.retain(|column| {
        !column.name.is_empty() || column.kind != Kind::Empty || column.ty.is_some()
    });
    for column in columns.iter_mut().filter(|column| column.name.is_empty()) {
        column.name = format!("column_{}", column.at + 1);
    }
    columns
}
