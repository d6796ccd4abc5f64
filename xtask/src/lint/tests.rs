//! Finds tests that never run, and packages with more than one integration test binary.

use super::tokens::{Token, tokens};
use super::{Finding, files, read};
use crate::{XtaskError, cargo};
use cargo_metadata::{Package, Target};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// Checks the workspace at `root`.
pub fn check(root: &Path) -> Result<Vec<Finding>, XtaskError> {
    let finding = |file: &Path, line, problem: &str, instead: &str| Finding {
        file: file.strip_prefix(root).unwrap_or(file).to_owned(),
        line,
        rule: "tests",
        problem: problem.into(),
        instead: instead.into(),
    };

    let mut findings = Vec::new();
    let mut tested = BTreeSet::new();
    for package in cargo::members(root)? {
        let manifest = package.manifest_path.as_std_path();
        let targets = || package.targets.iter();
        if targets().filter(|target| target.is_test()).count() > 1 {
            let problem = "more than one integration test binary";
            findings.push(finding(
                manifest,
                1,
                problem,
                "make them modules of one tests/NAME/main.rs",
            ));
        }
        if !targets().any(|target| target.doctest) && has_doc_examples(&package)? {
            findings.push(finding(
                manifest,
                1,
                "its doc examples never run",
                "remove `doctest = false`",
            ));
        }

        let is_default = |feature| {
            package
                .features
                .get("default")
                .is_some_and(|all| all.contains(feature))
        };
        for target in targets()
            .filter(|target| target.test && target.required_features.iter().all(is_default))
        {
            tested.extend(sources(target)?);
        }
    }

    for file in files(root, Path::new(""), &[".rs"])? {
        if !file.starts_with(crate::conformance::testbed::DIRECTORY)
            && !root
                .join(&file)
                .canonicalize()
                .is_ok_and(|path| tested.contains(&path))
            && let Some(line) = first_test(&tokens(&file, &read(root, &file)?)?)
        {
            let instead = "declare its module, and remove `test = false` from its target";
            findings.push(finding(&file, line, "this test never runs", instead));
        }
    }
    Ok(findings)
}

/// Whether the library of `package` has a fenced Rust block in a doc comment, or takes documentation from a file.
pub fn has_doc_examples(package: &Package) -> Result<bool, XtaskError> {
    for library in package.targets.iter().filter(|target| target.is_lib()) {
        for file in sources(library)? {
            let source = crate::read_text(&file)?;
            let mut is_in_other_language = false;
            for line in source.lines().map(str::trim_start) {
                if line.starts_with("#![doc =") || line.starts_with("#[doc = include") {
                    return Ok(true);
                }
                let comment = line.strip_prefix("///").or(line.strip_prefix("//!"));
                match comment.and_then(|text| text.trim().strip_prefix("```")) {
                    None => {}
                    Some(_) if is_in_other_language => is_in_other_language = false,
                    Some("text" | "toml" | "json" | "sh" | "sql") => is_in_other_language = true,
                    Some(_) => return Ok(true),
                }
            }
        }
    }
    Ok(false)
}

/// The line of the first `#[test]` or `#[tokio::test]`.
fn first_test(tokens: &[Token]) -> Option<usize> {
    tokens.windows(3).find_map(|window| {
        let words = [0, 1, 2].map(|index| window[index].text.as_str());
        matches!(words, ["#", "[", "test"] | ["tokio", "::", "test"]).then_some(window[0].line)
    })
}

/// The files that `mod` declarations reach from the root of a target, as canonical paths. Relies on rustfmt's layout.
fn sources(target: &Target) -> Result<BTreeSet<PathBuf>, XtaskError> {
    let mut found = BTreeSet::new();
    let root = target.src_path.as_std_path();
    // Each file, with the directory of its submodules.
    let mut pending = vec![(root.to_owned(), root.with_file_name(""))];
    while let Some((file, directory)) = pending.pop() {
        if !file.canonicalize().is_ok_and(|path| found.insert(path)) {
            continue;
        }

        let mut explicit_path = None;
        for line in crate::read_text(&file)?.lines() {
            match line.split_whitespace().collect::<Vec<_>>()[..] {
                ["#[path", "=", path] => {
                    explicit_path = Some(file.with_file_name(path.trim_matches(['"', ']'])))
                }
                ["mod", name] | ["pub" | "pub(crate)" | "pub(super)", "mod", name] => {
                    let module =
                        directory.join(name.trim_start_matches("r#").trim_end_matches(';'));
                    match explicit_path.take() {
                        Some(path) => pending.push((path.clone(), path.with_file_name(""))),
                        None => pending.extend(
                            [module.with_extension("rs"), module.join("mod.rs")]
                                .map(|path| (path, module.clone())),
                        ),
                    }
                }
                _ => {}
            }
        }
    }
    Ok(found)
}
