//! Table formatting for terminal output.

use std::fmt;

/// The maximum number of lines in a table, excluding the header.
const MAX_LINES: usize = 30;

/// The maximum displayed length of a user-supplied string, in characters.
const LONGEST_TEXT: usize = 48;

/// Writes a table without a trailing newline. The first column is left-aligned, the others right-aligned.
pub(crate) fn write<const N: usize>(
    f: &mut fmt::Formatter<'_>,
    header: [&str; N],
    mut lines: impl Iterator<Item = [String; N]>,
) -> fmt::Result {
    let mut shown = vec![header.map(str::to_owned)];
    let first = lines.by_ref().take(MAX_LINES);
    shown.extend(first.map(|line| line.map(|cell| shorten(&cell))));
    let widths: [usize; N] = std::array::from_fn(|at| {
        let lengths = shown.iter().map(|line| line[at].chars().count());
        lengths.max().unwrap_or_default()
    });
    let aligned = shown.iter().map(|line| {
        let cells = line.iter().zip(widths).enumerate();
        let cells = cells.map(|(at, (cell, width))| match at {
            0 => format!("{cell:<width$}"),
            _ => format!("  {cell:>width$}"),
        });
        cells.collect::<String>().trim_end().to_owned()
    });
    f.write_str(&aligned.collect::<Vec<_>>().join("\n"))?;
    match lines.count() {
        0 => Ok(()),
        more => write!(f, "\nand {more} more"),
    }
}

/// Truncates a long string, and replaces control characters with spaces.
pub(crate) fn shorten(text: &str) -> String {
    let mut characters = text.chars().map(|c| if c.is_control() { ' ' } else { c });
    let mut short: String = characters.by_ref().take(LONGEST_TEXT).collect();
    short.extend(characters.next().map(|_| '…'));
    short
}

/// Formats a number with limited precision.
pub(crate) fn number(value: f64) -> String {
    match value.abs() {
        0.0 => "0".to_owned(),
        0.001..100.0 => format!("{value:.4}"),
        100.0..1e9 => format!("{value:.1}"),
        _ => format!("{value:.1e}"),
    }
}

/// Formats a number, or a dash for `None`.
pub(crate) fn optional(value: Option<f64>) -> String {
    value.map_or_else(|| "-".to_owned(), number)
}
