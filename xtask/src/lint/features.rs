//! Checks that `simulate`, `test` and `lint` compile each third-party crate with the same features.

use super::Finding;
use crate::{XtaskError, cargo};
use std::path::Path;

const MANIFEST: &str = "xtask/features/Cargo.toml";

/// Compares the smallest selection that xtask builds with the largest. Features are additive, so all others lie between.
pub fn check(root: &Path) -> Result<Vec<Finding>, XtaskError> {
    if !root.join(MANIFEST).is_file() {
        return Ok(Vec::new());
    }
    let smallest = cargo::tree(
        root,
        &["--package", cargo::FEATURES, "--no-default-features"],
    )?;
    let largest = cargo::tree(root, &["--workspace"])?;

    let differing = smallest
        .difference(&largest)
        .filter(|(package, _)| !package.starts_with("holdfast-"));
    let findings = differing.map(|(package, features)| {
        let others: Vec<_> = largest
            .iter()
            .filter_map(|(name, features)| (name == package).then_some(features))
            .collect();
        Finding {
            file: MANIFEST.into(),
            line: 1,
            rule: "features",
            problem: format!("{package} is compiled with {features:?}, and again with {others:?}"),
            instead: "add the missing features here, or the dependency that enables them".into(),
        }
    });
    Ok(findings.collect())
}
