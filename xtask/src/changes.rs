//! Finds the packages and scenarios that the changes since a commit may affect.
//!
//! The answers select seeds and the suites of `test --all`. Other tests always run, so the files that only they read
//! across packages need no rule here.

use crate::{XtaskError, cargo, stdout_of};
use cargo_metadata::{DependencyKind, Package};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;

const NODE: &str = "holdfast-node";
const SCENARIOS: &str = "holdfast-scenarios";
/// These packages depend on all services or all scenarios, of which a scenario or a suite uses only some.
const AGGREGATES: [&str; 2] = [NODE, SCENARIOS];
/// Packages that can change the result of any test or seed. The last one holds the files that scenarios share.
const GLOBAL: [&str; 4] = ["xtask", cargo::FEATURES, "holdfast-fixtures", SCENARIOS];
/// Scenarios that run all services.
const WHOLE_NODE: [&str; 2] = ["together", "api"];
/// The services that a service's suites use although its feature of the node does not require them.
const OPTIONAL_BRIDGES: [(&str, &[&str]); 9] = [
    ("bank", &["invoices", "payouts"]),
    ("columns", &["experiments", "invoices", "payouts", "search"]),
    ("crawl", &["models", "search"]),
    ("documents", &["search"]),
    ("experiments", &["columns"]),
    ("invoices", &["payouts"]),
    ("models", &["columns", "search"]),
    ("payouts", &["invoices"]),
    ("search", &["models"]),
];

/// The differences between the work tree and a commit.
pub(crate) struct Changes {
    root: PathBuf,
    packages: Vec<Package>,
    /// The packages that contain a changed file.
    changed: BTreeSet<String>,
    affects_everything: bool,
}

impl Changes {
    /// Collects the committed, uncommitted and untracked differences from `commit`.
    pub(crate) fn since(root: &Path, commit: &str) -> Result<Changes, XtaskError> {
        let files = changed_files(root, commit)?;
        Ok(Changes::new(root, cargo::members(root)?, &files))
    }

    fn new(root: &Path, packages: Vec<Package>, files: &[PathBuf]) -> Changes {
        let mut changed = BTreeSet::new();
        let mut affects_everything = false;
        for file in files.iter().filter(|file| !file.starts_with(".github")) {
            let path = root.join(file);
            let owner = packages
                .iter()
                .filter(|package| path.starts_with(directory(package)))
                .max_by_key(|package| directory(package).components().count());
            match owner {
                // Markdown counts too, because suites execute the README of their service.
                Some(package) if !GLOBAL.contains(&package.name.as_str()) => {
                    changed.insert(package.name.to_string());
                }
                _ => affects_everything |= file.extension() != Some("md".as_ref()),
            }
        }
        Changes {
            root: root.to_owned(),
            packages,
            changed,
            affects_everything,
        }
    }

    /// Returns whether the tests of a package may be affected.
    pub(crate) fn affects(&self, package_name: &str) -> bool {
        let Some(package) = self.package(package_name) else {
            return true;
        };
        if package.metadata["services"].is_array() {
            return self.reaches_change(package, listed(package, "services"), &AGGREGATES);
        }
        let Some(service) = self.service_of(package) else {
            return self.reaches_change(package, Vec::new(), &[]);
        };

        // The suites of a service start the `engine` binary, and wait for it with a command of the key-value store.
        let mut used = vec![NODE];
        used.extend(self.enabled_with("kv"));
        used.extend(self.enabled_with(service));
        for (_, others) in OPTIONAL_BRIDGES.iter().filter(|(name, _)| *name == service) {
            used.extend(others.iter().flat_map(|other| self.enabled_with(other)));
        }
        self.reaches_change(package, used, &AGGREGATES)
    }

    /// Returns whether the seeds of a scenario may be affected.
    pub(crate) fn affects_scenario(&self, scenario: &str) -> bool {
        if WHOLE_NODE.contains(&scenario) {
            return self.affects_everything || !self.changed.is_empty();
        }
        let mut packages = self.packages.iter();
        let owner = packages.find(|package| listed(package, "scenarios").contains(&scenario));
        owner.is_none_or(|package| {
            self.reaches_change(package, listed(package, "services"), &AGGREGATES)
        })
    }

    /// Lists the scenarios that packages declare.
    pub(crate) fn scenarios(&self) -> Vec<&str> {
        let packages = self.packages.iter();
        packages
            .flat_map(|package| listed(package, "scenarios"))
            .collect()
    }

    fn package(&self, name: &str) -> Option<&Package> {
        self.packages.iter().find(|package| *package.name == *name)
    }

    /// Returns the name of the service or store that contains a package, unless it is a core crate, which needs no node.
    fn service_of<'a>(&self, package: &'a Package) -> Option<&'a str> {
        let path = directory(package).strip_prefix(&self.root).ok()?;
        let parts = Vec::from_iter(path.iter().filter_map(|part| part.to_str()));
        let (["engine", "services", service, ..] | ["engine", service @ ("kv" | "blobs"), ..]) =
            parts[..]
        else {
            return None;
        };
        (package.metadata["layer"] != "core").then_some(service)
    }

    /// Returns the optional dependencies that the node's features for a service enable, directly or through other features.
    fn enabled_with(&self, service: &str) -> Vec<&str> {
        let Some(node) = self.package(NODE) else {
            return Vec::new();
        };
        let is_of_service = |entry: &String| {
            let name = entry.strip_prefix("dep:");
            let package = name.and_then(|name| self.package(name));
            package.and_then(|package| self.service_of(package)) == Some(service)
        };
        let features = node.features.values();
        let mut pending: Vec<&String> = features
            .filter(|entries| entries.iter().any(is_of_service))
            .flatten()
            .collect();

        let mut enabled = Vec::new();
        while let Some(entry) = pending.pop() {
            enabled.extend(entry.strip_prefix("dep:"));
            pending.extend(node.features.get(entry).into_iter().flatten());
        }
        enabled
    }

    /// Returns whether `package`, one of `used`, or any of their dependencies changed. It ignores the services and
    /// scenarios of `aggregates`, and the dev-dependencies of all but `package`.
    fn reaches_change(&self, package: &Package, used: Vec<&str>, aggregates: &[&str]) -> bool {
        let mut pending = used;
        pending.push(&package.name);
        let mut visited = BTreeSet::new();
        while let Some(name) = pending.pop() {
            let Some(current) = self.package(name).filter(|_| visited.insert(name)) else {
                continue;
            };
            for dependency in &current.dependencies {
                let is_unused = match dependency.kind {
                    DependencyKind::Development => current.id != package.id,
                    _ => (dependency.optional || name == SCENARIOS) && aggregates.contains(&name),
                };
                if !is_unused {
                    pending.push(&dependency.name);
                }
            }
        }
        self.affects_everything || visited.iter().any(|name| self.changed.contains(*name))
    }
}

fn directory(package: &Package) -> &Path {
    let manifest = package.manifest_path.as_std_path();
    manifest.parent().expect("a manifest is in a directory")
}

/// Returns a list of names from `[package.metadata]`.
fn listed<'a>(package: &'a Package, key: &str) -> Vec<&'a str> {
    let values = package.metadata[key].as_array().into_iter().flatten();
    values.filter_map(|value| value.as_str()).collect()
}

/// Lists the files that differ from `commit`, relative to `root`. A renamed file is listed under both names.
fn changed_files(root: &Path, commit: &str) -> Result<Vec<PathBuf>, XtaskError> {
    let git = |arguments: &[&str]| stdout_of(Command::new("git").current_dir(root).args(arguments));
    let revision = format!("{commit}^{{commit}}");
    let hash = git(&["rev-parse", "--verify", "--end-of-options", &revision]).map_err(|error| {
        XtaskError::Usage(format!(
            "commit `{commit}` not found ({error}); in a shallow clone, run `git fetch --unshallow`"
        ))
    })?;

    let options = ["diff", "-z", "--name-only", "--no-renames", "--relative"];
    let mut names = git(&[&options[..], &[hash.trim(), "--"]].concat())?;
    names += &git(&["ls-files", "-z", "--others", "--exclude-standard"])?;
    Ok(names.split_terminator('\0').map(PathBuf::from).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::assert_matches;

    /// Returns the changes to this workspace if only `file` differs. The scenario `example` runs the bank on a node.
    fn changing(file: &str) -> Changes {
        static MEMBERS: std::sync::OnceLock<Vec<Package>> = std::sync::OnceLock::new();
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
        let mut packages = MEMBERS
            .get_or_init(|| cargo::members(root).unwrap())
            .clone();

        let mut owners = packages
            .iter_mut()
            .filter(|package| *package.name == *"holdfast-node-harness");
        owners.next().unwrap().metadata =
            serde_json::json!({"scenarios": ["example"], "services": ["holdfast-bank"]});
        Changes::new(root, packages, &[file.into()])
    }

    #[test]
    fn a_change_affects_dependents_and_the_suites_that_use_it_through_the_binary() {
        for (file, package, expected) in [
            ("protocols/raft/src/lib.rs", "holdfast-replica", true),
            ("replication/replica/src/lib.rs", "holdfast-raft", false),
            ("services/search/src/lib.rs", "holdfast-node", true),
            ("services/search/src/lib.rs", "holdfast-invoices", false),
            ("services/search/src/lib.rs", "holdfast-documents", true),
            ("services/ledger/src/lib.rs", "holdfast-invoices", true),
            ("services/links/src/lib.rs", "holdfast-clocks", false),
            ("services/invoices/cli/a.rs", "holdfast-invoices", true),
            ("services/invoices/README.md", "holdfast-invoices", true),
            ("services/invoices/README.md", "holdfast-invoice", false),
            ("kv/cli/a.rs", "holdfast-kv-conformance", true),
            ("node/src/main.rs", "holdfast-clocks", true),
            ("cluster/src/lib.rs", "holdfast-clocks", true),
            ("node/src/main.rs", "holdfast-sql", false),
            ("services/ledger/src/lib.rs", "holdfast-simulator", true),
            ("services/flags/src/lib.rs", "holdfast-simulator", false),
        ] {
            let changes = changing(&format!("engine/{file}"));
            assert_eq!(changes.affects(package), expected, "{file}, {package}");
        }
    }

    #[test]
    fn scenario_is_affected_only_by_the_services_it_lists() {
        assert!(changing("engine/services/bank/src/lib.rs").affects_scenario("example"));
        assert!(changing("engine/protocols/raft/src/lib.rs").affects_scenario("example"));

        let changes = changing("engine/services/search/src/lib.rs");
        assert!(!changes.affects_scenario("example"));
        assert!(changes.affects_scenario("together"));
        assert!(changes.affects_scenario("undeclared"));
    }

    #[test]
    fn shared_files_affect_everything_and_their_documentation_nothing() {
        for (file, expected) in [
            ("Cargo.lock", true),
            (".ci/run", true),
            ("fixtures/python/node.py", true),
            ("xtask/src/lib.rs", true),
            ("scenarios/gate.json", true),
            ("scenarios/regressions/seeds.json", true),
            ("README.md", false),
            ("xtask/README.md", false),
            (".github/workflows/gate.yml", false),
        ] {
            let changes = changing(file);
            assert_eq!(changes.affects("holdfast-raft"), expected, "{file}");
            assert_eq!(changes.affects_scenario("example"), expected, "{file}");
            assert_eq!(changes.affects_scenario("api"), expected, "{file}");
        }
    }

    #[test]
    fn an_unknown_commit_is_a_usage_error() {
        let result = changed_files(Path::new(env!("CARGO_MANIFEST_DIR")), "--no-such-commit");
        assert_matches!(result, Err(XtaskError::Usage(_)));
    }
}
