//! Splits a file into records, with or without line breaks.

use crate::record::{WIDTH, offset};

/// The width of a file control without its trailing spaces. No record is shorter.
const SHORTEST: usize = 55;

/// Splits text into records with their line numbers. Blank lines are counted but skipped.
pub(crate) fn split(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let lines = text
        .lines()
        .flat_map(|line| line.trim_end_matches('\r').split('\r'));
    let records = lines.flat_map(|line| records(line.trim_matches(is_mark)));
    (1..)
        .zip(records)
        .filter(|(_, record)| !record.trim().is_empty())
}

/// Returns true for characters between concatenated files: byte order mark, Ctrl-Z and NUL padding.
fn is_mark(character: char) -> bool {
    matches!(character, '\u{feff}' | '\u{1a}' | '\0')
}

/// Splits a line into one or more records.
fn records(line: &str) -> impl Iterator<Item = &str> {
    let holds_several = line.trim_end().chars().count() >= WIDTH + SHORTEST;
    let counts_bytes = line.len().is_multiple_of(WIDTH);
    let mut rest = Some(line);
    std::iter::from_fn(move || {
        let text = rest?;
        let (record, tail) = text.split_at(match (holds_several, counts_bytes) {
            (false, _) => text.len(),
            (true, true) => text.floor_char_boundary(WIDTH),
            (true, false) => offset(text, WIDTH),
        });
        rest = Some(tail.trim_start_matches(is_mark)).filter(|tail| !tail.is_empty());
        Some(record)
    })
}
