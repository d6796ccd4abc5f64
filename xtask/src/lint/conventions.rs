//! Checks the directory layout, file lengths and manifest conventions.

use super::{Finding, files, read};
use crate::XtaskError;
use std::path::{Path, PathBuf};

/// The maximum length of a source file, in lines.
pub const LONGEST_FILE: usize = 800;

/// The allowed top-level entries, apart from those whose names start with a dot.
const TOP: [&str; 13] = [
    "ARCHITECTURE.md",
    "CHANGELOG.md",
    "Cargo.lock",
    "Cargo.toml",
    "LICENSE",
    "README.md",
    "clippy.toml",
    "engine",
    "fixtures",
    "reports",
    "scenarios",
    "sim",
    "xtask",
];
/// Top-level entries that may exist but are not in the repository.
const IGNORED: [&str; 2] = ["target", "holdfast-data"];
/// The directories that contain the project's source.
const SOURCE_DIRECTORIES: [&str; 6] =
    ["engine", "fixtures", "reports", "scenarios", "sim", "xtask"];

/// The workspaces of their own, with their own lock files.
const OTHER_WORKSPACES: [&str; 3] = ["fixtures/etcd-client", "sim/testbed", "xtask/proto"];

/// Checks the workspace at `root`.
pub fn check(root: &Path) -> Result<Vec<Finding>, XtaskError> {
    let mut findings = top(root)?;
    for directory in SOURCE_DIRECTORIES
        .iter()
        .filter(|directory| root.join(directory).is_dir())
    {
        for file in files(root, Path::new(directory), &[".rs", ".js", ".css", ".html"])? {
            // Reports from earlier runs are not source.
            if !file.starts_with("reports/runs") {
                findings.extend(length(&file, &read(root, &file)?));
            }
        }
        for file in files(root, Path::new(directory), &["Cargo.toml"])? {
            if !OTHER_WORKSPACES.iter().any(|path| file.starts_with(path)) {
                findings.extend(manifest(&file, &read(root, &file)?));
            }
        }
    }
    Ok(findings)
}

fn top(root: &Path) -> Result<Vec<Finding>, XtaskError> {
    let operation = || format!("list {}", root.display());
    let mut present = Vec::new();
    for entry in std::fs::read_dir(root).map_err(XtaskError::io(operation()))? {
        let entry = entry.map_err(XtaskError::io(operation()))?;
        present.push(entry.file_name().to_string_lossy().into_owned());
    }
    let finding = |name: &str, problem: &str, instead: String| Finding {
        file: PathBuf::from(name),
        line: 1,
        rule: "top-level",
        problem: problem.to_string(),
        instead,
    };
    let unknown = |name: &&String| {
        !name.starts_with('.') && !TOP.contains(&name.as_str()) && !IGNORED.contains(&name.as_str())
    };
    let mut findings = Vec::new();
    for name in present.iter().filter(unknown) {
        let instead = "move it into the appropriate directory (see ARCHITECTURE.md)".to_string();
        findings.push(finding(name, "unexpected top-level entry", instead));
    }
    for name in TOP
        .iter()
        .filter(|name| !present.iter().any(|n| n == *name))
    {
        let instead = "restore it, or update the documented layout and this rule".to_string();
        findings.push(finding(name, "missing top-level entry", instead));
    }
    Ok(findings)
}

fn length(file: &Path, text: &str) -> Option<Finding> {
    let lines = text.lines().count();
    (lines > LONGEST_FILE).then(|| Finding {
        file: file.to_path_buf(),
        line: LONGEST_FILE + 1,
        rule: "file-length",
        problem: format!("{lines} lines; the limit is {LONGEST_FILE}"),
        instead: "split it into modules by responsibility".to_string(),
    })
}

/// Checks that a package inherits its dependency versions and lints from the workspace.
fn manifest(file: &Path, text: &str) -> Vec<Finding> {
    let finding = |line, problem: String, instead: &str| Finding {
        file: file.to_path_buf(),
        line,
        rule: "manifest",
        problem,
        instead: instead.to_string(),
    };
    let mut findings = Vec::new();
    let mut section = "";
    let mut has_lints = false;
    for (i, line) in text.lines().enumerate() {
        let line = line.trim();
        if let Some(name) = line.strip_prefix('[') {
            section = name.trim_end_matches(']');
            continue;
        }
        let from_workspace = line.replace(' ', "").contains("workspace=true");
        if section == "lints" && from_workspace {
            has_lints = true;
        }
        let is_entry = line.contains('=') && !line.starts_with('#');
        if section.ends_with("dependencies") && is_entry && !from_workspace {
            let name = line.split(['=', '.', ' ']).next().unwrap_or(line);
            let instead = "add it to [workspace.dependencies] and set `workspace = true` here";
            findings.push(finding(
                i + 1,
                format!("the version of {name} is not inherited from the workspace"),
                instead,
            ));
        }
    }
    if !has_lints {
        let instead = "add `[lints]` with `workspace = true`";
        findings.push(finding(
            1,
            "the workspace's lints are not enabled".into(),
            instead,
        ));
    }
    findings
}
