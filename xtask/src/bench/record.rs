//! Writes a benchmark's results into its rows of `reports/README.md`.

use crate::XtaskError;
use holdfast_record::worker::BenchRow;
use holdfast_reports::table::short;
use std::path::{Path, PathBuf};

/// The rows of one benchmark: those that have a measurement, a result and its command.
pub(super) struct Rows {
    page: PathBuf,
    last_cell: String,
}

impl Rows {
    /// Fails if the benchmark has no such rows.
    pub fn find(root: &Path, name: &str) -> Result<Rows, XtaskError> {
        let rows = Rows {
            page: root.join("reports/README.md"),
            last_cell: format!("| `bench {name}` |"),
        };
        if !crate::read_text(&rows.page)?
            .lines()
            .any(|line| rows.includes(line))
        {
            return Err(XtaskError::Usage(format!(
                "--record cannot update `{name}`: reports/README.md has no row `| Measurement | Result {}`",
                rows.last_cell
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

    /// Puts `results` in the place of the first row, and removes the others.
    pub fn replace(&self, results: &[BenchRow]) -> Result<(), XtaskError> {
        let (mut page, mut results) = (String::new(), results.iter());
        for line in crate::read_text(&self.page)?.lines() {
            if self.includes(line) {
                page.extend(results.by_ref().map(|row| self.line(row)));
            } else {
                page.extend([line, "\n"]);
            }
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
}
