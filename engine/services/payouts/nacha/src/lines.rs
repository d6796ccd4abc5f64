//! The lines of a file, with or without line breaks.

use crate::record::{WIDTH, offset};

/// The width of a file control without its trailing spaces. No record is shorter.
const SHORTEST: usize = 55;

/// Splits a text into its records, each with its line number. Blank lines are counted and left out.
pub(crate) fn split(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let lines = text
        .lines()
        .flat_map(|line| line.trim_end_matches('\r').split('\r'));
    let records = lines.flat_map(|line| records(line.trim_matches(is_mark)));
    (1..)
        .zip(records)
        .filter(|(_, record)| !record.trim().is_empty())
}

/// Marks at the edges of a file: the byte order mark, Ctrl-Z and padding with NUL.
fn is_mark(character: char) -> bool {
    matches!(character, '\u{feff}' | '\u{1a}' | '\0')
}

/// Cuts a line into the records that it holds, at least one.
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
