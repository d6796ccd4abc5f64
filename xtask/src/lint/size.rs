//! Limits the object code of each library.
//!
//! A crate's build time follows its code size, of which instances of generic functions are the larger part. Source
//! lines do not show that.

use super::Finding;
use crate::{Output, XtaskError, cargo};
use cargo_metadata::Artifact;
use std::path::Path;
use std::process::Command;

/// The limit for one library in the `dev` profile.
const MAX_MEGABYTES: u64 = 40;

/// The object code of a library.
#[derive(Debug, serde::Serialize)]
pub(super) struct CodeSize {
    library: String,
    megabytes: u64,
    #[serde(skip)]
    manifest: std::path::PathBuf,
}

/// Runs `build`, and returns the sizes of the workspace's libraries, largest first.
pub(super) fn measure(root: &Path, build: &mut Command) -> Result<Vec<CodeSize>, XtaskError> {
    let artifacts = cargo::artifacts(build, "the libraries", Output::Json)?;
    let mut sizes = Vec::from_iter(
        artifacts
            .iter()
            .filter_map(|artifact| size_of(root, artifact)),
    );
    sizes.sort_by_key(|size| std::cmp::Reverse(size.megabytes));
    Ok(sizes)
}

fn size_of(root: &Path, artifact: &Artifact) -> Option<CodeSize> {
    let manifest = artifact
        .manifest_path
        .as_std_path()
        .strip_prefix(root)
        .ok()?;
    let bytes = |extension| {
        let mut files = artifact.filenames.iter();
        let file = files.find(|file| file.extension() == Some(extension))?;
        Some(file.metadata().ok()?.len())
    };
    Some(CodeSize {
        library: artifact.target.name.clone(),
        // An rlib holds the object files and a copy of the metadata.
        megabytes: bytes("rlib")?.saturating_sub(bytes("rmeta")?) / 1_000_000,
        manifest: manifest.to_owned(),
    })
}

/// Reports the libraries that exceed the limit.
pub(super) fn check(sizes: &[CodeSize]) -> impl Iterator<Item = Finding> {
    let oversized = sizes.iter().filter(|size| size.megabytes > MAX_MEGABYTES);
    oversized.map(|size| Finding {
        file: size.manifest.clone(),
        line: 1,
        rule: "code-size",
        problem: format!("{} MB of object code; the limit is {MAX_MEGABYTES} MB", size.megabytes),
        instead: "move the type-independent part out of its most instantiated generic functions, or split the crate".into(),
    })
}

/// Names the largest libraries.
pub(super) fn summary(sizes: &[CodeSize]) -> String {
    let largest = sizes.iter().take(5);
    let largest =
        Vec::from_iter(largest.map(|size| format!("{} {}", size.library, size.megabytes)));
    format!(
        "object code in MB, limit {MAX_MEGABYTES}: {}",
        largest.join(", ")
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_library_above_the_limit_is_reported() {
        let sizes = [MAX_MEGABYTES + 1, MAX_MEGABYTES].map(|megabytes| CodeSize {
            library: "example".into(),
            megabytes,
            manifest: format!("{megabytes}/Cargo.toml").into(),
        });
        let files = Vec::from_iter(check(&sizes).map(|finding| finding.file));
        assert_eq!(files, [sizes[0].manifest.clone()]);
    }
}
