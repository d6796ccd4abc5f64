//! The 94-column record, and errors that refer to one.

use crate::layout::{self, Layout};
use holdfast_money::Date;
use std::fmt;

/// The number of columns of a record.
pub(crate) const WIDTH: usize = 94;
/// The number of records in a block.
pub(crate) const BLOCK: u64 = 10;

/// A rule violation and its location in the file.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub struct Fault {
    /// The 1-based line number. Records that share a line count as one line each.
    pub line: usize,
    /// The kind of record, such as `entry detail`.
    pub record: &'static str,
    /// The field name, or `None` if the error concerns the whole record.
    pub field: Option<&'static str>,
    /// The rule and the offending value.
    pub rule: String,
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}, {}", self.line, self.record)?;
        if let Some(field) = self.field {
            write!(f, ", {}", field.replace('_', " "))?;
        }
        write!(f, ": {}", self.rule)
    }
}

/// One record of a file, whose fields are read by name.
#[derive(Clone, PartialEq, Eq)]
pub struct Record {
    line: usize,
    layout: &'static Layout,
    /// Exactly 94 bytes if the producer measured columns in bytes, otherwise at least 94 characters.
    text: String,
}

impl Record {
    /// Creates a record from a line in a batch of entry class `class`, restoring stripped trailing spaces.
    pub(crate) fn new(line: usize, text: &str, class: &str) -> Record {
        let text = match text.trim_end() {
            _ if text.len() == WIDTH => text.to_owned(),
            trimmed if trimmed.len() == WIDTH => trimmed.to_owned(),
            trimmed => format!("{trimmed:WIDTH$}"),
        };
        let layout = layout::of(&text, class);
        let mut record = Record { line, layout, text };
        if record.is(&layout::BATCH_HEADER) && record.class() == "IAT" {
            record.layout = &layout::IAT_BATCH_HEADER;
        }
        record
    }

    /// Returns the 1-based line number.
    pub fn line(&self) -> usize {
        self.line
    }

    /// Returns the layout name, such as `batch header` or `return addenda`.
    pub fn name(&self) -> &'static str {
        self.layout.name
    }

    /// Returns the trimmed value of a field, or `None` if the layout has no such field.
    pub fn get(&self, field: &str) -> Option<&str> {
        self.raw(field).map(str::trim)
    }

    /// Parses a field that consists entirely of digits.
    pub fn number(&self, field: &str) -> Option<u64> {
        self.raw(field).filter(|text| is_digits(text))?.parse().ok()
    }

    /// Parses a YYMMDD field as a date from 2000 to 2099.
    pub fn date(&self, field: &str) -> Option<Date> {
        let number = self.number(field).filter(|number| *number < 1_000_000)?;
        let year = number / 10_000;
        let month = number / 100 % 100;
        let day = number % 100;
        Date::new(2000 + year as i16, month as i8, day as i8)
    }

    /// Returns the names and values of all fields, from left to right.
    pub fn fields(&self) -> impl Iterator<Item = (&'static str, &str)> {
        let fields = self.layout.fields.iter();
        fields.map(|&(name, first, last)| (name, self.columns(first, last).trim()))
    }

    fn raw(&self, field: &str) -> Option<&str> {
        let &(_, first, last) = self
            .layout
            .fields
            .iter()
            .find(|(name, ..)| *name == field)?;
        Some(self.columns(first, last))
    }

    pub(crate) fn columns(&self, first: usize, last: usize) -> &str {
        let offset = |column| match self.text.len() {
            WIDTH => self.text.floor_char_boundary(column),
            _ => offset(&self.text, column),
        };
        &self.text[offset(first - 1)..offset(last)]
    }

    /// Returns the value of a field, or an empty string if the layout has no such field.
    pub(crate) fn text(&self, field: &str) -> &str {
        self.get(field).unwrap_or_default()
    }

    pub(crate) fn is(&self, layout: &'static Layout) -> bool {
        std::ptr::eq(self.layout, layout)
    }

    /// Returns the record type: `b'1'` for a file header, and so on.
    pub(crate) fn kind(&self) -> u8 {
        self.text.as_bytes()[0]
    }

    /// Returns the entry class of this batch header, which selects the layouts in the batch.
    pub(crate) fn class(&self) -> &str {
        match self.text("standard_entry_class_code") {
            "COR" if self.columns(5, 20).trim() == "IATCOR" => "IAT",
            class => class,
        }
    }

    pub(crate) fn is_filler(&self) -> bool {
        self.text.trim_end().bytes().all(|byte| byte == b'9')
    }

    pub(crate) fn fault(&self, field: Option<&'static str>, rule: impl Into<String>) -> Fault {
        Fault {
            line: self.line,
            record: self.name(),
            field,
            rule: rule.into(),
        }
    }

    /// Builds an error that states the rule and quotes the field's value.
    pub(crate) fn must(&self, field: &'static str, rule: impl fmt::Display) -> Fault {
        self.fault(
            Some(field),
            format!("must {rule}, but is {:?}", self.text(field)),
        )
    }

    /// Checks the value of a field.
    pub(crate) fn require(
        &self,
        field: &'static str,
        rule: &str,
        holds: impl FnOnce(&str) -> bool,
    ) -> Result<(), Fault> {
        if holds(self.text(field)) {
            Ok(())
        } else {
            Err(self.must(field, rule))
        }
    }

    /// Parses a field that must consist entirely of digits.
    pub(crate) fn digits(&self, field: &'static str) -> Result<u64, Fault> {
        self.number(field)
            .ok_or_else(|| self.must(field, "be filled with digits"))
    }

    /// Checks that there is no text beyond the last column.
    pub(crate) fn check_width(&self) -> Result<(), Fault> {
        match self.text.chars().count() {
            ..=WIDTH => Ok(()),
            width => Err(self.fault(
                None,
                format!("must have {WIDTH} characters, but has {width}"),
            )),
        }
    }
}

impl fmt::Debug for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}, {}: {:?}", self.line, self.name(), self.text)
    }
}

/// Returns the byte offset after the first `characters` characters.
pub(crate) fn offset(text: &str, characters: usize) -> usize {
    text.char_indices()
        .nth(characters)
        .map_or(text.len(), |(offset, _)| offset)
}

pub(crate) fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}
