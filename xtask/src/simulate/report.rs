//! `cargo xtask simulate gnutella --report`: compares search strategies on one overlay.

use super::{Arguments, RunDirectory};
use crate::worker::Worker;
use crate::{Output, Verdict, XtaskError, cargo};
use holdfast_record::comparison::Comparison;
use holdfast_reports::html;
use std::path::{Path, PathBuf};

/// The only scenario that has a report.
const SCENARIO: &str = "gnutella";
const DEFAULT_SEED: u64 = 1;

/// Builds and runs the comparison program, and prints the result.
pub(super) fn run(root: &Path, arguments: &Arguments) -> Result<Verdict, XtaskError> {
    if arguments.scenario.as_deref() != Some(SCENARIO) {
        return Err(XtaskError::Usage(format!(
            "only the scenario `{SCENARIO}` has a report: cargo xtask simulate {SCENARIO} --report"
        )));
    }
    let output = Output::of(arguments.json);
    output.note("building the comparison; the first time, this takes minutes");
    let program = Worker::new(cargo::build_one(root, "gnutella-overlay", output)?);
    let seed = arguments.seed.unwrap_or(DEFAULT_SEED).to_string();
    output.note("comparing search strategies; this takes a few minutes");
    let command = ["compare", "--seed", &seed];
    let comparison: Comparison = match output {
        Output::Json => program.query(&command)?,
        Output::Text => program.query_with_progress(&command)?,
    };
    let page = write(root, &comparison)?;
    match output {
        Output::Json => println!("{}", crate::json(&comparison)),
        Output::Text => {
            let tables = holdfast_reports::comparison::text(&comparison);
            println!("{tables}\nHTML report with charts: {}", page.display());
        }
    }
    Ok(Verdict::Passed)
}

/// Writes the data, the main chart and the HTML report, and returns the report's path.
fn write(root: &Path, comparison: &Comparison) -> Result<PathBuf, XtaskError> {
    let seed = comparison.seed;
    let directory = RunDirectory::create(root, &format!("{SCENARIO}-report-seed-{seed}"))?;
    directory.write("comparison.json", crate::json(comparison).as_bytes())?;
    directory.write("messages.svg", html::messages_svg(comparison).as_bytes())?;
    let reproduce = format!("cargo xtask simulate {SCENARIO} --report --seed {seed}");
    let page = html::comparison(comparison, &reproduce);
    directory.write("comparison.html", page.as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_scenarios_are_rejected_before_anything_is_built() {
        let root = tempfile::tempdir().unwrap();
        for scenario in [None, Some("raft-kv".to_owned())] {
            let arguments = Arguments {
                scenario,
                report: true,
                ..Arguments::default()
            };
            let error = crate::simulate::run(root.path(), &arguments).unwrap_err();
            assert!(
                error
                    .to_string()
                    .starts_with("only the scenario `gnutella`"),
                "{error}"
            );
        }
    }

    #[test]
    fn report_writes_json_svg_and_html_files() {
        let root = tempfile::tempdir().unwrap();
        let comparison = Comparison {
            seed: 7,
            ..Comparison::default()
        };
        let page = write(root.path(), &comparison).unwrap();
        assert_eq!(
            page,
            Path::new("reports/runs/gnutella-report-seed-7/comparison.html")
        );
        let read =
            |name| std::fs::read_to_string(root.path().join(&page).with_file_name(name)).unwrap();
        assert_eq!(
            serde_json::from_str::<Comparison>(&read("comparison.json")).unwrap(),
            comparison
        );
        assert!(read("messages.svg").starts_with("<svg xmlns="));
        assert!(read("comparison.html").contains("gnutella --report --seed 7"));
    }
}
