//! The report of `cargo xtask bugs` as text.

use super::{Found, Hunt, Report};
use holdfast_reports::table::{Align, Table, grouped};
use std::fmt;

/// A column's heading, alignment and cell function. Columns with no cells are omitted.
type Column = (&'static str, Align, fn(&Hunt) -> Option<String>);

const COLUMNS: [Column; 14] = {
    use Align::{Left, Right};
    [
        ("", Left, |h| Some(h.bug.id.clone())),
        ("planted bug", Left, |h| Some(h.bug.name.clone())),
        ("reached by seed", Right, |h| {
            Some(h.reached.map_or("never".into(), |seed| seed.to_string()))
        }),
        ("found by seed", Right, |h| {
            Some(
                h.found
                    .as_ref()
                    .map_or("NOT FOUND".into(), |f| f.seed.to_string()),
            )
        }),
        ("seeds tried", Right, |h| Some(grouped(h.seeds_tried))),
        ("search CPU s", Right, |h| Some(seconds(h.cpu_ms))),
        ("violation", Left, |h| Some(h.found.as_ref()?.what_broke())),
        ("black-box seed", Right, |h| {
            Some(h.found_from_outside.as_ref()?.seed.to_string())
        }),
        ("violation", Left, |h| {
            Some(h.found_from_outside.as_ref()?.what_broke())
        }),
        ("faults", Right, |h| {
            Some(h.smallest.as_ref()?.faults.1.to_string())
        }),
        ("nodes hit", Right, |h| {
            Some(h.smallest.as_ref()?.struck_nodes.to_string())
        }),
        ("calls", Right, |h| {
            Some(
                h.smallest
                    .as_ref()
                    .filter(|s| s.calls.0 > 0)?
                    .calls
                    .1
                    .to_string(),
            )
        }),
        ("shrink CPU s", Right, |h| {
            Some(seconds(h.smallest.as_ref()?.cpu_ms))
        }),
        ("seen in", Left, |h| Some(cut(&h.bug.source, 30))),
    ]
};

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let has_cells = |(.., cell): &&Column| self.hunts.iter().any(|hunt| cell(hunt).is_some());
        let columns: Vec<&Column> = COLUMNS.iter().filter(has_cells).collect();
        let headings: Vec<_> = columns
            .iter()
            .map(|(heading, align, _)| (*heading, *align))
            .collect();
        let mut table = Table::new(&headings);
        for hunt in &self.hunts {
            let cells = columns
                .iter()
                .map(|(.., cell)| cell(hunt).unwrap_or_else(|| "-".into()));
            table.row(cells.collect());
        }
        write!(f, "{table}")?;
        for Hunt { bug, reached, .. } in self.hunts.iter().filter(|hunt| hunt.found.is_none()) {
            writeln!(f, "NOT FOUND: {} {}: {}", bug.id, bug.name, bug.description)?;
            match reached {
                Some(seed) => writeln!(
                    f,
                    "  not detected: it changes the trace of seed {seed}, but no property is violated in these seeds"
                )?,
                None => writeln!(
                    f,
                    "  never reached: every trace is the same as without the bug; try a longer search"
                )?,
            }
        }
        let verdict = if self.found == self.planted {
            "PASSED"
        } else {
            "FAILED"
        };
        writeln!(
            f,
            "bugs: {verdict}, {} of {} found",
            self.found, self.planted
        )?;
        if let Some(again) = self.hunts.iter().find_map(|hunt| hunt.reproduce.as_ref()) {
            writeln!(f, "reproduce one: {again}")?;
        }
        Ok(())
    }
}

impl Found {
    /// Returns the violated property, or the message of a panic.
    fn what_broke(&self) -> String {
        if self.property != "no-panic" {
            return self.property.clone();
        }
        // The panic message follows the "worker died" line and the panic location.
        let mut lines = self
            .message
            .lines()
            .skip_while(|line| !line.contains("panicked at"));
        let panic = lines.nth(1).or(self.message.lines().last()).unwrap_or("");
        cut(&format!("panic: {panic}"), 36)
    }
}

fn seconds(milliseconds: u64) -> String {
    format!("{:.1}", milliseconds as f64 / 1e3)
}

/// Truncates `text` to at most `longest` characters.
fn cut(text: &str, longest: usize) -> String {
    if text.chars().count() <= longest {
        return text.to_string();
    }
    let mut short: String = text.chars().take(longest - 1).collect();
    short.push('…');
    short
}
