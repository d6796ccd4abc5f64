//! One record of 94 columns, and the faults that point into it.

use crate::layout::{self, Layout};
use holdfast_money::Date;
use std::fmt;

/// The number of columns of a record.
pub(crate) const WIDTH: usize = 94;
/// The number of records in a block.
pub(crate) const BLOCK: u64 = 10;

/// A broken rule, with its place in the file.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub struct Fault {
    /// The line, counted from 1. Records that share a line count as a line each.
    pub line: usize,
    /// The kind of record, such as `entry detail`.
    pub record: &'static str,
    /// The field's name, unless the fault is in the record as a whole.
    pub field: Option<&'static str>,
    /// The rule, and the value that breaks it.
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
    /// Exactly 94 bytes if its writer counted bytes, else at least 94 characters.
    text: String,
}

impl Record {
    /// Takes a line of a batch with this standard entry class, and restores trailing spaces that were cut.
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

    /// Its line in the file, counted from 1.
    pub fn line(&self) -> usize {
        self.line
    }

    /// The name of its layout, such as `batch header` or `return addenda`.
    pub fn name(&self) -> &'static str {
        self.layout.name
    }

    /// The value of a field without the spaces around it, or `None` if the layout has no such field.
    pub fn get(&self, field: &str) -> Option<&str> {
        self.raw(field).map(str::trim)
    }

    /// The value of a field that is filled with digits.
    pub fn number(&self, field: &str) -> Option<u64> {
        self.raw(field).filter(|text| is_digits(text))?.parse().ok()
    }

    /// The value of a field in the form YYMMDD, as a day from 2000 to 2099.
    pub fn date(&self, field: &str) -> Option<Date> {
        let number = self.number(field).filter(|number| *number < 1_000_000)?;
        let (year, month, day) = (number / 10_000, number / 100 % 100, number % 100);
        Date::new(2000 + year as i16, month as i8, day as i8)
    }

    /// The names and values of all its fields, from left to right.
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

    /// The value of a field, which is empty if the layout has no such field.
    pub(crate) fn text(&self, field: &str) -> &str {
        self.get(field).unwrap_or_default()
    }

    pub(crate) fn is(&self, layout: &'static Layout) -> bool {
        std::ptr::eq(self.layout, layout)
    }

    /// The record type: `b'1'` for a file header, and so on.
    pub(crate) fn kind(&self) -> u8 {
        self.text.as_bytes()[0]
    }

    /// The entry class that decides the layouts in the batch with this header.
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

    /// Returns a fault that quotes the field and says what it must be.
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

    /// Reads a field that must be filled with digits.
    pub(crate) fn digits(&self, field: &'static str) -> Result<u64, Fault> {
        self.number(field)
            .ok_or_else(|| self.must(field, "be filled with digits"))
    }

    /// Checks that no text stands beyond the last column.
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

/// The number of bytes in the first characters of a text.
pub(crate) fn offset(text: &str, characters: usize) -> usize {
    text.char_indices()
        .nth(characters)
        .map_or(text.len(), |(offset, _)| offset)
}

pub(crate) fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}
