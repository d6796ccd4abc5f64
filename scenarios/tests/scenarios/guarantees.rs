//! Every bullet under a manual's "Guarantees" has an entry in `guarantees.toml`, and what the entries name exists.
#![allow(
    clippy::disallowed_methods,
    reason = "the test reads the repository's files"
)]

use holdfast_scenarios::mutants;
use serde::Deserialize;
use std::{collections::BTreeMap, path::Path};

/// The fields are described at the top of the file.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Claim {
    quote: String,
    scenario: Option<String>,
    property: Option<String>,
    #[serde(default)]
    bugs: Vec<String>,
    test: Option<String>,
    #[serde(default)]
    is_caveat: bool,
}

fn root() -> &'static Path {
    Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/.."))
}

fn read(path: &str) -> String {
    std::fs::read_to_string(root().join(path)).unwrap_or_else(|error| panic!("{path}: {error}"))
}

fn claims() -> BTreeMap<String, Vec<Claim>> {
    toml::from_str(&read("scenarios/guarantees.toml")).unwrap()
}

/// Returns the bullets of a manual's guarantees, each on one line. A nested bullet counts separately.
fn bullets(manual: &str) -> Vec<String> {
    let lines = manual.lines().skip_while(|line| *line != "## Guarantees");
    let mut bullets = Vec::<String>::new();
    for line in lines.skip(1).take_while(|line| !line.starts_with("## ")) {
        if let Some(text) = line.trim_start().strip_prefix("- ") {
            bullets.push(text.to_owned());
        } else if let Some(last) = bullets.last_mut().filter(|_| line.starts_with(' ')) {
            last.push(' ');
            last.push_str(line.trim_start());
        }
    }
    bullets
}

/// Adds the bullets of all manuals below a directory, by path.
fn find_manuals(directory: &str, manuals: &mut BTreeMap<String, Vec<String>>) {
    for entry in std::fs::read_dir(root().join(directory)).unwrap() {
        let entry = entry.unwrap();
        let path = format!("{directory}/{}", entry.file_name().to_string_lossy());
        if entry.file_type().unwrap().is_dir() {
            find_manuals(&path, manuals);
        } else if entry.path().extension().is_some_and(|kind| kind == "md") {
            let bullets = bullets(&read(&path));
            if !bullets.is_empty() {
                manuals.insert(path, bullets);
            }
        }
    }
}

#[test]
fn each_guarantee_is_quoted_and_each_quotation_is_a_guarantee() {
    let claims = claims();
    let mut manuals = BTreeMap::new();
    find_manuals("engine", &mut manuals);
    assert_eq!(
        Vec::from_iter(claims.keys()),
        Vec::from_iter(manuals.keys())
    );

    for (path, bullets) in &manuals {
        let quotes = Vec::from_iter(claims[path].iter().map(|claim| claim.quote.as_str()));
        for bullet in bullets {
            let is_quoted = quotes.iter().any(|quote| bullet.contains(*quote));
            assert!(is_quoted, "{path}: no entry for: {bullet}");
        }
        for quote in quotes {
            let count = bullets
                .iter()
                .filter(|bullet| bullet.contains(quote))
                .count();
            assert_eq!(count, 1, "{path}: the number of bullets with: {quote}");
        }
    }
}

#[test]
fn each_guarantee_has_a_checker_and_a_planted_bug() {
    let planted = mutants();
    let properties: BTreeMap<String, String> =
        serde_json::from_str(&read("scenarios/regressions/properties.json")).unwrap();
    for claim in claims().into_values().flatten() {
        let quote = &claim.quote;
        assert_eq!(
            claim.scenario.is_some(),
            claim.property.is_some(),
            "{quote}"
        );
        for name in &claim.bugs {
            let bug = planted.iter().find(|bug| bug.name == name.as_str());
            let bug = bug.unwrap_or_else(|| panic!("{quote}: no planted bug {name}"));
            assert_eq!(claim.scenario.as_deref(), Some(bug.scenario), "{name}");
            assert_eq!(claim.property.as_ref(), properties.get(name), "{name}");
        }
        if let Some(test) = &claim.test {
            let (path, function) = test.split_once("::").expect("a test is FILE::FUNCTION");
            let exists = read(path).contains(&format!("fn {function}("));
            assert!(exists, "{quote}: no test {test}");
        }

        assert_eq!(
            claim.bugs.is_empty(),
            claim.is_caveat,
            "{quote}: a claim needs a planted bug, unless it is a caveat"
        );
    }
}
