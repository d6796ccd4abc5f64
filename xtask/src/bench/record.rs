//! Writes a benchmark's results into its block, in one of the pages of `reports`.

use crate::{XtaskError, cargo};
use holdfast_record::worker::BenchRow;
use holdfast_reports::table::short;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::Command;

const END: &str = "<!-- end -->";

/// The text between a benchmark's marker and [`END`].
pub(super) struct Block {
    page: PathBuf,
    marker: String,
}

impl Block {
    /// Fails if the benchmark has no block.
    pub fn find(root: &Path, name: &str) -> Result<Block, XtaskError> {
        let marker = format!("<!-- bench {name} -->");
        let entries = std::fs::read_dir(root.join("reports"));
        for entry in entries.map_err(XtaskError::io("list reports"))? {
            let page = entry.map_err(XtaskError::io("list reports"))?.path();
            if page.extension().is_none_or(|extension| extension != "md") {
                continue;
            }
            let text = crate::read_text(&page)?;
            if text.contains(&marker) {
                let block = Block { page, marker };
                block.range_in(&text)?;
                return Ok(block);
            }
        }
        Err(missing_block(&marker))
    }

    fn range_in(&self, page: &str) -> Result<Range<usize>, XtaskError> {
        let range = page.find(&self.marker).and_then(|position| {
            let start = position + self.marker.len();
            let end = start + page[start..].find("<!--")?;
            page[end..].starts_with(END).then_some(start..end)
        });
        range.ok_or_else(|| missing_block(&self.marker))
    }

    pub fn replace(&self, caption: &str, rows: &[BenchRow]) -> Result<(), XtaskError> {
        let mut page = crate::read_text(&self.page)?;
        let block = format!("\n{caption}\n\n{}", markdown(rows));
        page.replace_range(self.range_in(&page)?, &block);
        std::fs::write(&self.page, page).map_err(XtaskError::io("write the report"))
    }
}

fn missing_block(marker: &str) -> XtaskError {
    XtaskError::Usage(format!(
        "--record needs the lines `{marker}` and `{END}` in a page of reports/"
    ))
}

/// States the command, commit and processor of a run.
pub(super) fn caption(root: &Path, name: &str, options: &[String]) -> Result<String, XtaskError> {
    let git = |arguments: &[&str]| {
        crate::stdout_of(Command::new("git").current_dir(root).args(arguments))
    };
    let commit = git(&["rev-parse", "--short=8", "HEAD"])?;
    let changes = match git(&["status", "--porcelain", "--", ":!*.md"])?.as_str() {
        "" => "",
        _ => " with uncommitted changes",
    };
    let command = match options {
        [] => name.to_owned(),
        _ => format!("{name} -- {}", options.join(" ")),
    };
    let processors = std::fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let model = processors
        .lines()
        .find_map(|line| line.strip_prefix("model name")?.split_once(": "))
        .map_or(std::env::consts::ARCH, |(_, model)| model);
    Ok(format!(
        "`bench {command}` at `{}`{changes}, on {} cores of {}:",
        commit.trim(),
        cargo::processors(),
        model.replace("(R)", "")
    ))
}

/// Formats a table with one line per name. A clause that is in the notes of several lines is stated once, below the table.
fn markdown(rows: &[BenchRow]) -> String {
    let lines = group_by(rows, |row| &row.name);
    let notes = Vec::from_iter(lines.iter().map(|line| {
        let clauses = line.iter().flat_map(|row| row.note.split("; "));
        distinct(clauses.filter(|clause| !clause.is_empty()))
    }));
    let users = |clause: &&str| {
        Vec::from_iter((0..notes.len()).filter(|&line| notes[line].contains(clause)))
    };
    let mut shared = distinct(notes.concat());
    shared.retain(|clause| users(clause).len() > 1);
    let footnotes = group_by(shared.iter().copied(), users);

    let mut text = "| Measurement | Result | Notes |\n|---|---|---|\n".to_owned();
    for (line, clauses) in lines.iter().zip(&notes) {
        let note = distinct(clauses.iter().map(|clause| {
            let footnote = footnotes.iter().position(|group| group.contains(clause));
            footnote.map_or_else(|| escaped(clause), |index| format!("({})", index + 1))
        }));
        let name = escaped(&line[0].name);
        let result = escaped(&result(line));
        text += &format!("| {name} | {result} | {} |\n", note.join("; "));
    }
    text.push('\n');
    for (number, clauses) in (1..).zip(&footnotes) {
        text += &format!("{number}. {}\n", escaped(&clauses.join("; ")));
    }
    text
}

/// Formats each value once, with its ratios to the baselines.
fn result(rows: &[&BenchRow]) -> String {
    let values = group_by(rows, |row| (row.value, &row.unit));
    let values = values.iter().map(|rows| {
        let value = format!("{} {}", number(rows[0].value), rows[0].unit);
        let ratios = rows
            .iter()
            .filter_map(|row| Some(format!(", {:.2}× {}", row.ratio?, row.baseline.as_ref()?)));
        value.trim_end().to_owned() + &String::from_iter(ratios)
    });
    Vec::from_iter(values).join("; ")
}

/// Like [`short`], but writes thousands out, because many units have a prefix of their own.
fn number(value: f64) -> String {
    let text = short(value);
    let Some(thousands) = text.strip_suffix(" k") else {
        return text;
    };
    let (whole, fraction) = thousands.split_once('.').unwrap_or((thousands, ""));
    format!("{whole},{fraction:0<3}")
}

fn escaped(text: &str) -> String {
    text.replace('|', "\\|")
        .replace('<', "&lt;")
        .replace('\n', " ")
}

/// Groups the items that have equal keys, in the order of their first occurrence.
fn group_by<T, K: PartialEq>(
    items: impl IntoIterator<Item = T>,
    key: impl Fn(&T) -> K,
) -> Vec<Vec<T>> {
    let mut groups: Vec<Vec<T>> = Vec::new();
    for item in items {
        match groups.iter_mut().find(|group| key(&group[0]) == key(&item)) {
            Some(group) => group.push(item),
            None => groups.push(vec![item]),
        }
    }
    groups
}

fn distinct<T: Clone + PartialEq>(items: impl IntoIterator<Item = T>) -> Vec<T> {
    let groups = group_by(items, T::clone).into_iter();
    groups.map(|mut group| group.swap_remove(0)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn report(text: &str) -> tempfile::TempDir {
        let root = tempfile::tempdir().unwrap();
        std::fs::create_dir(root.path().join("reports")).unwrap();
        std::fs::write(root.path().join("reports/README.md"), "Summary").unwrap();
        std::fs::write(root.path().join("reports/area.md"), text).unwrap();
        root
    }

    #[test]
    fn only_the_block_of_the_benchmark_is_replaced() {
        let page = |block: &str| {
            format!(
                "Before\n<!-- bench log -->\n{block}\n{END}\n<!-- bench raft -->\nOther\n{END}\n"
            )
        };
        let root = report(&page("Old"));
        let row = json!({"name": "a|b", "value": 12, "unit": "ms", "note": END});
        let rows = [serde_json::from_value(row).unwrap()];
        for _ in 0..2 {
            let block = Block::find(root.path(), "log").unwrap();
            block.replace("Caption", &rows).unwrap();
            assert_eq!(
                std::fs::read_to_string(&block.page).unwrap(),
                page(
                    "Caption\n\n| Measurement | Result | Notes |\n|---|---|---|\n| a\\|b | 12.0 ms | &lt;!-- end --> |\n"
                )
            );
        }
    }

    #[test]
    fn a_block_without_an_end_does_not_extend_into_the_next() {
        let root = report("<!-- bench log -->\nText\n<!-- bench raft -->\n<!-- end -->\n");
        assert!(Block::find(root.path(), "log").is_err());
        assert!(Block::find(root.path(), "cost").is_err());
        assert!(Block::find(root.path(), "raft").is_ok());
    }

    #[test]
    fn table_deduplicates_names_values_and_notes() {
        let rows: Vec<BenchRow> = serde_json::from_value(json!([
            {"name": "put", "value": 2, "unit": "ms", "rival": "disk", "ratio": 2, "note": "median; warm; synced"},
            {"name": "get", "value": 1, "unit": "ms", "note": "median; warm"},
            {"name": "put", "value": 2, "unit": "ms", "rival": "SQLite", "ratio": 0.5, "note": "synced"},
            {"name": "put", "value": 14_620, "unit": "calls"},
        ]))
        .unwrap();
        assert_eq!(
            Vec::from_iter(markdown(&rows).lines().skip(2)),
            [
                "| put | 2.00 ms, 2.00× disk, 0.50× SQLite; 14,600 calls | (1); synced |",
                "| get | 1.00 ms | (1) |",
                "",
                "1. median; warm",
            ]
        );
    }

    #[test]
    fn every_benchmark_has_a_block_in_the_report() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        for (name, _) in crate::bench::BENCHES {
            // `lanes` compares two builds of the simulator, which is of use only during development.
            assert_eq!(Block::find(&root, name).is_ok(), name != "lanes", "{name}");
        }
    }
}
