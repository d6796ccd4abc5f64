//! Collects the licence texts of the third-party crates that a binary links.

use crate::{XtaskError, cargo, lint};
use cargo_metadata::{MetadataCommand, Package};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// Substrings of the names of files that hold licence terms or attributions.
const FILE_NAMES: [&str; 6] = [
    "LICENSE",
    "LICENCE",
    "COPYING",
    "COPYRIGHT",
    "NOTICE",
    "OFL",
];

/// Returns the notices for `package`: its third-party crates with licence and authors, then each distinct licence text once.
pub fn notices(root: &Path, package: &str) -> Result<String, XtaskError> {
    // `cargo metadata` alone would add the dependencies that other members' features enable.
    let linked = cargo::tree(
        root,
        &["--package", package, "--edges=normal,no-proc-macro"],
    )?;
    let linked: BTreeSet<String> = linked.into_iter().map(|(name, _)| name).collect();
    let metadata = MetadataCommand::new()
        .manifest_path(root.join("Cargo.toml"))
        .exec()?;

    let mut notices = String::from(
        "This program includes the following third-party crates. Their source is on crates.io.\n\n",
    );
    let mut users: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for dependency in &metadata.packages {
        let name = format!("{} v{}", dependency.name, dependency.version);
        if !linked.contains(&name) || metadata.workspace_members.contains(&dependency.id) {
            continue;
        }

        let texts = licence_texts(dependency)?;
        let licence = match &dependency.license {
            Some(licence) => licence,
            None if !texts.is_empty() => "see below",
            None => return Err(XtaskError::Usage(format!("{name} has no licence"))),
        };
        notices += &format!("{name}: {licence}\n");
        for credit in dependency.authors.iter().chain(&dependency.repository) {
            notices += &format!("    {credit}\n");
        }
        for text in texts {
            users.entry(text).or_default().push(name.clone());
        }
    }

    for (text, names) in users {
        notices += &format!("\n{:=<79}\n{}\n\n{text}\n", "", names.join("\n"));
    }
    Ok(notices)
}

/// Returns the licence texts of a package. Also searches subdirectories, where bundled C libraries and fonts keep their
/// own licences.
fn licence_texts(package: &Package) -> Result<BTreeSet<String>, XtaskError> {
    let directory = package.manifest_path.as_std_path().with_file_name("");
    let mut texts = BTreeSet::new();
    for file in lint::files(&directory, Path::new(""), &[""])? {
        let name = file
            .file_name()
            .unwrap_or_default()
            .to_string_lossy()
            .to_uppercase();
        let is_named = FILE_NAMES.iter().any(|part| name.contains(part)) && !name.ends_with(".RS");
        if is_named || file.starts_with("LICENSES") {
            let bytes = super::read(&directory.join(file))?;
            texts.insert(String::from_utf8_lossy(&bytes).trim().to_owned());
        }
    }
    Ok(texts)
}
