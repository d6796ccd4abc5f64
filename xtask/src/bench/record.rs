//! Writes a benchmark's results into its rows of `reports/README.md`.

use crate::XtaskError;
use holdfast_record::worker::BenchRow;
use holdfast_reports::table::short;
use std::path::{Path, PathBuf};

const HEADER: &str = "| Measurement | Result | Command |\n|---|---|---|\n";

/// The place of one benchmark's results: the tables that follow its marker, or else the rows that have a measurement, a
/// result and its command.
pub(super) struct Rows {
    page: PathBuf,
    marker: String,
    last_cell: String,
}

impl Rows {
    /// Fails if the benchmark has no such place.
    pub fn find(root: &Path, name: &str) -> Result<Rows, XtaskError> {
        let rows = Rows {
            page: root.join("reports/README.md"),
            marker: format!("<!-- bench {name} -->"),
            last_cell: format!("| `bench {name}` |"),
        };
        if !crate::read_text(&rows.page)?
            .lines()
            .any(|line| line == rows.marker || rows.includes(line))
        {
            return Err(XtaskError::Usage(format!(
                "--record cannot update `{name}`: reports/README.md has no row `| Measurement | Result {}` and no line `{}`",
                rows.last_cell, rows.marker
            )));
        }
        Ok(rows)
    }

    fn includes(&self, line: &str) -> bool {
        line.ends_with(&self.last_cell) && line.matches(" | ").count() == 2
    }

    fn line(&self, row: &BenchRow) -> String {
        let mut result = format!("{} {}", short(row.value), row.unit);
        if let (Some(ratio), Some(baseline)) = (row.ratio, &row.rival) {
            result += &format!(", {ratio:.2}× {baseline}");
        }
        if !row.note.is_empty() {
            result += &format!("; {}", row.note);
        }
        let [name, result] =
            [&row.name, &result].map(|cell| cell.replace('|', "\\|").replace('\n', " "));
        format!("| {name} | {result} {}\n", self.last_cell)
    }

    /// Puts `results` in the place of the first table or row, and removes the others.
    pub fn replace(&self, results: &[BenchRow]) -> Result<(), XtaskError> {
        let old = crate::read_text(&self.page)?;
        let mut new = String::from_iter(results.iter().map(|row| self.line(row)));
        let has_marker = old.lines().any(|line| line == self.marker);
        if has_marker {
            new = format!("{}\n{HEADER}{new}\n", self.marker);
        }

        let (mut page, mut lines) = (String::new(), old.lines());
        while let Some(line) = lines.next() {
            if line == self.marker {
                lines.find(|line| line.is_empty());
            } else if has_marker || !self.includes(line) {
                page.extend([line, "\n"]);
                continue;
            }
            page += &std::mem::take(&mut new);
        }
        std::fs::write(&self.page, page).map_err(XtaskError::io("write reports/README.md"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_rows_of_the_benchmark_are_replaced() {
        let root = tempfile::tempdir().unwrap();
        let page = root.path().join("reports/README.md");
        std::fs::create_dir(root.path().join("reports")).unwrap();
        let others = "| Other | 2 | `bench raft` |\n| Wide | 3 | 4 | `bench log` |\n";
        let old = format!("| First | 1 | `bench log` |\n{others}| Second | 5 | `bench log` |\n");
        std::fs::write(&page, old).unwrap();

        let result =
            r#"[{"name": "a|b", "value": 12, "unit": "ms", "rival": "SQLite", "ratio": 0.5}]"#;
        let results: Vec<BenchRow> = serde_json::from_str(result).unwrap();
        Rows::find(root.path(), "log")
            .unwrap()
            .replace(&results)
            .unwrap();
        let row = format!(
            "| a\\|b | {} ms, 0.50× SQLite | `bench log` |\n",
            short(12.0)
        );
        assert_eq!(std::fs::read_to_string(&page).unwrap(), row + others);
        assert!(Rows::find(root.path(), "cost").is_err());
    }

    #[test]
    fn marked_tables_of_any_shape_become_one_table() {
        let root = tempfile::tempdir().unwrap();
        let page = root.path().join("reports/README.md");
        std::fs::create_dir(root.path().join("reports")).unwrap();
        let table = "<!-- bench cost -->\n| A | B |\n|---|---|\n| 1 | 2 |\n\n";
        std::fs::write(&page, format!("Before\n\n{table}{table}After\n")).unwrap();

        let results: Vec<BenchRow> =
            serde_json::from_str(r#"[{"name": "put", "value": 12, "unit": "ms"}]"#).unwrap();
        let row = format!("| put | {} ms | `bench cost` |\n", short(12.0));
        for _ in 0..2 {
            let rows = Rows::find(root.path(), "cost").unwrap();
            rows.replace(&results).unwrap();
            assert_eq!(
                std::fs::read_to_string(&page).unwrap(),
                format!("Before\n\n<!-- bench cost -->\n{HEADER}{row}\nAfter\n")
            );
        }
    }

    #[test]
    fn every_benchmark_has_a_place_in_the_report() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        for (name, _) in crate::bench::BENCHES {
            assert!(Rows::find(&root, name).is_ok(), "{name}");
        }
    }
}
