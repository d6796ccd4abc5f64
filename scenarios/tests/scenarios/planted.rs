//! The names in `planted!("...")` agree with the tables of planted bugs.
#![allow(
    clippy::disallowed_methods,
    reason = "the test reads the repository's files"
)]

use holdfast_scenarios::mutants;
use regex_lite::Regex;
use std::{collections::BTreeSet, path::Path};

/// The directories with code that may contain planted bugs.
const DIRECTORIES: [&str; 3] = ["engine", "scenarios", "sim"];

/// The names that the sources mention.
#[derive(Default)]
struct Names {
    /// The arguments of `planted!`.
    sites: BTreeSet<String>,
    /// The string literals of the files that select a bug.
    selected: BTreeSet<String>,
}

impl Names {
    fn of_repository() -> Names {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        let mut names = Names::default();
        for directory in DIRECTORIES {
            names.add_directory(&root.join(directory));
        }
        names
    }

    fn add_directory(&mut self, directory: &Path) {
        for entry in std::fs::read_dir(directory).unwrap() {
            let entry = entry.unwrap();
            let path = entry.path();
            if entry.file_type().unwrap().is_dir() {
                if !path.ends_with("target") && !path.ends_with("node_modules") {
                    self.add_directory(&path);
                }
            } else if path.extension().is_some_and(|kind| kind == "rs") {
                self.add_source(&std::fs::read_to_string(&path).unwrap());
            }
        }
    }

    fn add_source(&mut self, source: &str) {
        if !source.contains("planted") {
            return;
        }
        let lines = source.lines().map(str::trim_start);
        let code = String::from_iter(lines.filter(|line| !line.starts_with("//")));

        let site = Regex::new(r#"planted!\("([a-z0-9-]+)"\)"#).unwrap();
        let sites = site.captures_iter(&code).map(|found| found[1].to_owned());
        self.sites.extend(sites);

        // A test may pass the name to `select` in a variable.
        if code.contains("holdfast_planted") && code.contains("select(") {
            let rest = site.replace_all(&code, "");
            let literal = Regex::new(r#""([a-z0-9-]+)""#).unwrap();
            let literals = literal.captures_iter(&rest);
            self.selected
                .extend(literals.map(|found| found[1].to_owned()));
        }
    }
}

#[test]
fn every_row_has_a_site_and_every_site_has_a_row_or_a_test() {
    let names = Names::of_repository();
    let rows = BTreeSet::from_iter(mutants().iter().map(|bug| bug.name.to_owned()));

    let without_site = Vec::from_iter(rows.difference(&names.sites));
    assert!(without_site.is_empty(), "no site: {without_site:?}");

    let without_row = names.sites.difference(&rows);
    let unused = Vec::from_iter(without_row.filter(|name| !names.selected.contains(*name)));
    assert!(unused.is_empty(), "no row and no test: {unused:?}");
}
