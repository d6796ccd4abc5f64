//! Detects the columns of an input and the format of their values.

use crate::batch::{
    Result,
    source::{Cell, Rows, Source},
};
use holdfast_columns::file::number;
use holdfast_sql::Type;
use holdfast_tabular::is_missing;
use std::path::{Path, PathBuf};

/// The number of decimal digits that a 64-bit float always preserves.
const EXACT_DIGITS: usize = 15;
/// The number of unambiguous values that suffices to determine a column's decimal mark.
const ENOUGH_PROOFS: u32 = 100;

/// The narrowest type that holds a text file's column losslessly.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Kind {
    #[default]
    Empty,
    Bool,
    Integer,
    /// A JSON integer that is too long for a float.
    Long,
    Float,
    Text,
}

/// The decimal separator.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Mark {
    #[default]
    Point,
    Comma,
    /// The point in 1.234 is a decimal separator, but 1,234 is ambiguous.
    LikelyPoint,
    /// Both 1.234 and 1,234 are ambiguous.
    Unknown,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Column {
    pub name: String,
    /// The column's index in a row.
    pub at: usize,
    /// The column's type, for a Parquet file.
    pub ty: Option<Type>,
    pub kind: Kind,
    /// Whether the first value is a list. `None` if the column has no values.
    pub has_lists: Option<bool>,
    /// Whether the column is a data frame index.
    pub is_index: bool,
    pub mark: Mark,
    /// The counts of values that parse only with a decimal point, and only with a decimal comma.
    proofs: [u32; 2],
}

/// The columns and the number of rows of an input.
pub(crate) struct Survey {
    pub path: PathBuf,
    expected: Vec<String>,
    pub columns: Vec<Column>,
    /// The number of rows, excluding trailing empty ones.
    pub rows: u64,
    /// Whether the columns are named. False for a table without a header.
    pub has_names: bool,
    pub is_json: bool,
    /// Whether the input is CSV, whose header is detected heuristically.
    pub is_table: bool,
}

impl Kind {
    /// Classifies a table cell. It is a number only if it round-trips to the same digits.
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
        if self.has_lists.is_none() && !is_missing(text.trim()) {
            self.has_lists = Some(text.trim().starts_with('[') && text.trim().ends_with(']'));
        }
        let is_open = self.proofs[0] + self.proofs[1] < ENOUGH_PROOFS;
        if is_open && text.len() < 40 && matches!(cell, Cell::Text(_)) && text.contains(['.', ','])
        {
            match b".,".map(|mark| number(text.trim(), mark).is_some()) {
                [true, false] => self.proofs[0] += 1,
                [false, true] => self.proofs[1] += 1,
                _ => {}
            }
        }
    }
}

/// Infers each column's decimal mark from its own values, or else from those of the other columns.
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
    /// Scans the whole input. The first row is a header if it contains one of the `expected` names.
    pub fn of(path: &Path, expected: Vec<String>) -> Result<Survey> {
        let mut source = Source::open(path, &expected)?;
        let mut columns = Vec::new();
        let mut rows = 0;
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

    /// Opens the input, positioned before its first row.
    pub fn source(&self) -> Result<Source> {
        Source::open(&self.path, &self.expected)
    }
}

/// Assigns column indices and names, and drops the empty columns caused by a trailing separator on each line.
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
