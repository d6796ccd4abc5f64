//! Checks the compatibility promises against an earlier release, which is built from git history.

use crate::{Output, Verdict, XtaskError, cargo, stdout_of, succeeds};
use std::path::{Path, PathBuf};
use std::process::Command;

/// The release only has to work, and compiles much faster without optimisation.
const UNOPTIMISED: [&str; 2] = [
    "--config=profile.dev.opt-level=0",
    "--config=profile.dev.package.\"*\".opt-level=0",
];

/// Upgrade three nodes from an earlier release under writes, and report removed or changed public Rust items
///
/// The release is built once, in holdfast/releases under $XDG_CACHE_HOME or ~/.cache. Needs git history and python3.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// The commit of the earlier release
    #[arg(long, value_name = "COMMIT", default_value = "8e8fefab")]
    from: String,
}

pub fn run(root: &Path, arguments: &Arguments) -> Result<Verdict, XtaskError> {
    stdout_of(Command::new("python3").arg("--version"))?;
    let release = check_out(root, &arguments.from)?;
    let release_target = release.join("target");
    let script = |name: &str, old: &Path, new: &Path| {
        let mut python = Command::new("python3");
        python
            .arg("-B")
            .arg(root.join("xtask/conformance").join(name));
        succeeds(python.args([old, new]))
    };

    let mut build = cargo::command(&release);
    build
        .env("CARGO_TARGET_DIR", &release_target)
        .env("CARGO_INCREMENTAL", "0");
    build.args(["build", "--locked", "--workspace", "--bin=engine"]);
    build.args(UNOPTIMISED);
    build.args(["--exclude=xtask", "--exclude=holdfast-reports"]);
    let old_engine = &cargo::built(&mut build, &["engine"], Output::Text)?["engine"];
    let new_engine = cargo::build_one(root, "engine", Output::Text)?;
    let upgrades = script("upgrade.py", old_engine, &new_engine)?;

    let old_api = document(&release, &release_target, &UNOPTIMISED)?;
    let new_api = document(root, &cargo::target_directory(root), &[])?;
    let is_compatible = script("public_api.py", old_api.path(), new_api.path())?;

    let word = |passed| if passed { "PASSED" } else { "FAILED" };
    println!(
        "upgrade from {}: rolling upgrade {}, public API {}",
        arguments.from,
        word(upgrades),
        word(is_compatible)
    );
    Ok(Verdict::of(upgrades && is_compatible))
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

/// Returns a directory with rustdoc's JSON for each library of a workspace, except for xtask's own.
fn document(
    workspace: &Path,
    target: &Path,
    options: &[&str],
) -> Result<tempfile::TempDir, XtaskError> {
    let packages = cargo::members(workspace)?;
    let targets = packages.iter().flat_map(|package| &package.targets);
    let libraries: Vec<&str> = targets
        .filter(|target| target.is_lib() && target.doc)
        .map(|target| target.name.as_str())
        .collect();

    let mut doc = cargo::command(workspace);
    doc.args(["doc", "--locked", "--workspace", "--lib", "--no-deps"])
        .args(options)
        .env("CARGO_TARGET_DIR", target);
    doc.env(
        "RUSTDOC",
        concat!(env!("CARGO_MANIFEST_DIR"), "/conformance/rustdoc-json"),
    );
    if !succeeds(&mut doc)? {
        return Err(XtaskError::Build(format!(
            "the documentation of {}",
            workspace.display()
        )));
    }

    // `target/doc` may also hold the files of crates that no longer exist.
    let directory = tempfile::tempdir().map_err(XtaskError::io("create a temporary directory"))?;
    for name in libraries.into_iter().filter(|name| *name != "xtask") {
        let file = format!("{name}.json");
        std::fs::copy(target.join("doc").join(&file), directory.path().join(&file))
            .map_err(XtaskError::io(format!("copy {file}")))?;
    }
    Ok(directory)
}
