//! Prints lists. A terminal gets a header and aligned columns; a pipe gets the rows as they are.

use std::io::{self, IsTerminal, Write};

/// A list that is printed page by page.
pub struct Table {
    header: String,
    has_begun: bool,
    is_aligned: bool,
    widths: Vec<usize>,
}

impl Table {
    /// Creates a list for standard output. Its cells are separated like those of `header`: by tabs, or by at least two
    /// spaces. Without a header, nothing is aligned.
    pub fn new(header: &str) -> Table {
        Table::with_alignment(header, io::stdout().is_terminal() && !header.is_empty())
    }

    fn with_alignment(header: &str, is_aligned: bool) -> Table {
        Table {
            header: header.to_owned(),
            has_begun: false,
            is_aligned,
            widths: Vec::new(),
        }
    }

    /// Prints some lines.
    pub fn print(&mut self, rows: &str) -> io::Result<()> {
        let mut out = io::stdout().lock();
        out.write_all(self.format(rows).as_bytes())?;
        out.flush()
    }

    fn format(&mut self, rows: &str) -> String {
        if !self.is_aligned || rows.is_empty() {
            return rows.to_owned();
        }
        let header = (!std::mem::replace(&mut self.has_begun, true)).then(|| self.header.clone());
        let lines = header.as_deref().into_iter().chain(rows.lines());
        let lines: Vec<Vec<&str>> = lines.map(|line| self.cells(line)).collect();
        for cells in &lines {
            self.widths.resize(self.widths.len().max(cells.len()), 0);
            // The last cell needs no padding, so a line without columns widens none.
            for (width, cell) in self.widths.iter_mut().zip(&cells[..cells.len() - 1]) {
                *width = cell.chars().count().max(*width);
            }
        }

        let align = |cells: &Vec<&str>| {
            let cells = cells
                .iter()
                .zip(&self.widths)
                .map(|(cell, width)| format!("{cell:width$}"));
            format!("{}\n", Vec::from_iter(cells).join("  ").trim_end())
        };
        lines.iter().map(align).collect()
    }

    fn cells<'a>(&self, mut line: &'a str) -> Vec<&'a str> {
        // An indented line continues the previous row.
        if line.starts_with(' ') {
            return vec![line];
        }
        if self.header.contains('\t') {
            return line.split('\t').collect();
        }
        // The last cell may itself contain two spaces.
        let mut cells = Vec::new();
        for _ in self.header.matches("  ") {
            if let Some((cell, rest)) = line.split_once("  ") {
                cells.push(cell);
                line = rest.trim_start();
            }
        }
        cells.push(line);
        cells
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_terminal_gets_a_header_and_it_is_printed_once() {
        let rows = "alpha\t1\nb\t22\na note without columns\n";
        assert_eq!(Table::with_alignment("ID\tSIZE", false).format(rows), rows);

        let mut table = Table::with_alignment("ID\tSIZE", true);
        assert_eq!(table.format(""), "");
        assert_eq!(
            table.format(rows),
            "ID     SIZE\nalpha  1\nb      22\na note without columns\n"
        );
        assert_eq!(table.format("c\t3\n"), "c      3\n");
    }

    #[test]
    fn cells_may_be_separated_by_spaces() {
        let mut table = Table::with_alignment("ID  NAME", true);
        assert_eq!(
            table.format("first     A  B\n    a  note\n"),
            "ID     NAME\nfirst  A  B\n    a  note\n"
        );
    }
}
