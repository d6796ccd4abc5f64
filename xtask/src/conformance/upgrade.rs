//! Checks rolling upgrades from earlier releases, which are built from git history.

use crate::{Output, Verdict, XtaskError, cargo, stdout_of, succeeds};
use std::path::{Path, PathBuf};
use std::process::Command;

/// Upgrade three nodes from each earlier release under writes
///
/// Each release is built once, in holdfast/releases under $XDG_CACHE_HOME or ~/.cache. Needs git history and python3.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// The commit of a release with data version 32 or later; may be repeated
    #[arg(long, value_name = "COMMIT", default_values = ["8393d1ce"])]
    from: Vec<String>,
}

pub fn run(root: &Path, arguments: &Arguments) -> Result<Verdict, XtaskError> {
    stdout_of(Command::new("python3").arg("--version"))?;
    let releases = arguments.from.iter().map(|commit| check_out(root, commit));
    let releases = releases.collect::<Result<Vec<_>, _>>()?;
    let new_engine = cargo::build_one(root, "engine", Output::Text)?;

    let mut passed = true;
    let mut summary = String::new();
    for (commit, release) in arguments.from.iter().zip(&releases) {
        let options = unoptimised(&crate::read_text(&release.join("Cargo.toml"))?);
        let old_engine = build_engine(release, &release.join("target"), &options)?;

        let mut python = Command::new("python3");
        python
            .arg("-B")
            .arg(root.join("xtask/conformance/upgrade.py"));
        let upgrades = succeeds(python.args([&old_engine, &new_engine]))?;

        let verdict = if upgrades { "PASSED" } else { "FAILED" };
        summary += &format!("rolling upgrade from {commit}: {verdict}\n");
        passed &= upgrades;
    }
    print!("{summary}");
    Ok(Verdict::of(passed))
}

/// Returns the options that turn off all optimisation in a workspace. A release only has to work, and compiles much
/// faster that way. A named package takes precedence over `"*"`, so each needs its own option.
fn unoptimised(manifest: &str) -> Vec<String> {
    let named = manifest
        .lines()
        .skip_while(|line| *line != "[profile.dev.package]")
        .skip(1)
        .take_while(|line| !line.starts_with('['))
        .filter(|line| line.starts_with(char::is_alphabetic))
        .filter_map(|line| line.split([' ', '.']).next());

    let packages = std::iter::once("\"*\"").chain(named);
    let mut options = vec!["--config=profile.dev.opt-level=0".to_owned()];
    options.extend(packages.map(|name| format!("--config=profile.dev.package.{name}.opt-level=0")));
    options
}

fn build_engine(release: &Path, target: &Path, options: &[String]) -> Result<PathBuf, XtaskError> {
    let mut build = cargo::command(release);
    build
        .env("CARGO_TARGET_DIR", target)
        .env("CARGO_INCREMENTAL", "0")
        .args(["build", "--locked", "--workspace", "--bin=engine"])
        .args(["--exclude=xtask", "--exclude=holdfast-reports"])
        .args(options);
    Ok(cargo::built(&mut build, &["engine"], Output::Text)?["engine"].clone())
}

/// Extracts a commit into the cache, unless it is there already.
fn check_out(root: &Path, revision: &str) -> Result<PathBuf, XtaskError> {
    let git = |arguments: &[&str]| stdout_of(Command::new("git").current_dir(root).args(arguments));
    let commit = git(&[
        "rev-parse",
        "--short=8",
        "--end-of-options",
        &format!("{revision}^{{commit}}"),
    ])
    .map_err(|_| {
        XtaskError::Usage(format!(
            "commit `{revision}` not found; in a shallow clone, run `git fetch --unshallow`"
        ))
    })?;

    let cache = std::env::var_os("XDG_CACHE_HOME")
        .map(PathBuf::from)
        .filter(|path| path.is_absolute());
    let cache = cache.or_else(|| Some(std::env::home_dir()?.join(".cache")));
    let releases = cache
        .ok_or_else(|| XtaskError::Usage("set HOME or XDG_CACHE_HOME".into()))?
        .join("holdfast/releases");
    let release = releases.join(commit.trim());
    if release.is_dir() {
        return Ok(release);
    }

    // Renamed when complete, so that an interrupted run leaves no partial release.
    let io_error = || XtaskError::io(format!("create {}", release.display()));
    std::fs::create_dir_all(&releases).map_err(io_error())?;
    let staging = tempfile::tempdir_in(&releases).map_err(io_error())?;
    let archive = format!("--output={}/source.tar", staging.path().display());
    git(&["archive", "--prefix=source/", &archive, commit.trim()])?;
    stdout_of(
        Command::new("tar")
            .current_dir(&staging)
            .args(["-xf", "source.tar"]),
    )?;
    std::fs::rename(staging.path().join("source"), &release).map_err(io_error())?;
    Ok(release)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_named_package_of_the_dev_profile_is_unoptimised() {
        let manifest = r#"
[profile.dev.package]
"*" = { opt-level = 1 }
# A comment.
raft = { opt-level = 2 }
sha2.opt-level = 2

[profile.release.package]
rten.opt-level = 3
"#;
        let expected = ["", ".package.\"*\"", ".package.raft", ".package.sha2"];
        assert_eq!(
            unoptimised(manifest),
            expected.map(|table| format!("--config=profile.dev{table}.opt-level=0"))
        );
    }
}
