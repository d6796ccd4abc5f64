//! Selects the inputs to keep in the repository: a minimal set with the same coverage as the whole corpus, plus all
//! inputs that once caused a failure.

use crate::XtaskError;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// File name prefixes of inputs that caused a failure. These are kept regardless of coverage.
const FAILURE_PREFIXES: [&str; 4] = ["crash-", "timeout-", "oom-", "slow-unit-"];

/// Statistics of the kept inputs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Merged {
    /// The number of edges that the inputs cover together.
    pub edges: u64,
    /// The number of inputs.
    pub inputs: usize,
    /// The total size in bytes.
    pub bytes: u64,
}

/// Replaces the contents of `fixtures` with a minimal subset of `corpus` and `fixtures` that has the same coverage. With
/// `counts`, edge hit counts are part of the coverage.
pub fn merge(
    program: &Path,
    counts: bool,
    corpus: &Path,
    fixtures: &Path,
) -> Result<Merged, XtaskError> {
    let fewest = tempfile::tempdir().map_err(XtaskError::io(
        "create a directory for the minimised corpus",
    ))?;
    let merging = Command::new(program)
        .arg("-set_cover_merge=1")
        .arg(format!("-use_counters={}", u8::from(counts)))
        .args([fewest.path(), fixtures, corpus])
        .stdin(Stdio::null())
        .output()
        .map_err(XtaskError::io("start libFuzzer"))?;
    let stderr = String::from_utf8_lossy(&merging.stderr);
    if !merging.status.success() {
        return Err(XtaskError::Worker {
            command: format!("{} -set_cover_merge=1", program.display()),
            problem: format!("exited with {}:\n{stderr}", merging.status),
        });
    }
    replace(fixtures, fewest.path())?;
    measure(fixtures, edges(&stderr))
}

/// Counts the inputs in `fixtures` and their bytes.
pub fn measure(fixtures: &Path, edges: u64) -> Result<Merged, XtaskError> {
    let mut merged = Merged {
        edges,
        ..Merged::default()
    };
    for file in files(fixtures)? {
        merged.inputs += 1;
        let operation = format!("read {}", file.display());
        merged.bytes += std::fs::metadata(&file)
            .map_err(XtaskError::io(operation))?
            .len();
    }
    Ok(merged)
}

/// Returns the edge coverage before minimisation, from lines such as `#71 DONE  cov: 1445 exec/s: 0`.
fn edges(stderr: &str) -> u64 {
    let counts = stderr.split("cov: ").skip(1);
    let numbers = counts.filter_map(|rest| rest.split_whitespace().next()?.parse().ok());
    numbers.max().unwrap_or(0)
}

/// Replaces the contents of `fixtures` with those of `fewest`, but keeps inputs that once caused a failure.
fn replace(fixtures: &Path, fewest: &Path) -> Result<(), XtaskError> {
    let name = |file: &Path| file.file_name().unwrap_or_default().to_os_string();
    for file in files(fixtures)? {
        let has_broken = FAILURE_PREFIXES
            .iter()
            .any(|broke| name(&file).to_string_lossy().starts_with(broke));
        if !has_broken && !fewest.join(name(&file)).is_file() {
            let operation = format!("remove {}", file.display());
            std::fs::remove_file(&file).map_err(XtaskError::io(operation))?;
        }
    }
    for file in files(fewest)? {
        let destination = fixtures.join(name(&file));
        let operation = format!("write {}", destination.display());
        std::fs::copy(&file, &destination).map_err(XtaskError::io(operation))?;
    }
    Ok(())
}

fn files(directory: &Path) -> Result<Vec<PathBuf>, XtaskError> {
    let operation = || format!("list {}", directory.display());
    let mut files = Vec::new();
    for entry in std::fs::read_dir(directory).map_err(XtaskError::io(operation()))? {
        files.push(entry.map_err(XtaskError::io(operation()))?.path());
    }
    files.sort();
    Ok(files)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn corpus_update_drops_redundant_inputs_and_retains_failing_ones() {
        let fixtures = tempfile::tempdir().unwrap();
        let fewest = tempfile::tempdir().unwrap();
        for name in ["old", "both", "crash-1", "timeout-2"] {
            std::fs::write(fixtures.path().join(name), name).unwrap();
        }
        for name in ["both", "new"] {
            std::fs::write(fewest.path().join(name), name).unwrap();
        }
        replace(fixtures.path(), fewest.path()).unwrap();
        let left = files(fixtures.path()).unwrap();
        let names: Vec<_> = left.iter().map(|file| file.file_name().unwrap()).collect();
        assert_eq!(names, ["both", "crash-1", "new", "timeout-2"]);
    }

    #[test]
    fn edges_are_the_maximum_reported() {
        assert_eq!(
            edges("#8\tpulse  cov: 12 exec/s: 0\n#9\tDONE   cov: 31 exec/s: 0 rss: 40Mb\n"),
            31
        );
        assert_eq!(edges("nothing"), 0);
    }
}
