//! Helpers for invoking Cargo.

use crate::{Output, XtaskError};
use cargo_metadata::{Artifact, Message, MetadataCommand, Package};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// Cargo resolves features for the selected packages as a whole. Selecting this package too gives every selection the same
/// features, so that no dependency is compiled twice.
pub(crate) const FEATURES: &str = "holdfast-features";

/// The directory for build output and installed clients.
pub fn target_directory(root: &Path) -> PathBuf {
    root.join(std::env::var_os("CARGO_TARGET_DIR").unwrap_or_else(|| "target".into()))
}

/// Lists the packages of the workspace at `root`, without resolving dependencies.
pub(crate) fn members(root: &Path) -> Result<Vec<Package>, XtaskError> {
    let mut metadata = MetadataCommand::new();
    metadata.manifest_path(root.join("Cargo.toml")).no_deps();
    Ok(metadata.exec()?.packages)
}

/// Returns the package that the user has named.
pub(crate) fn find<'a>(packages: &'a [Package], name: &str) -> Result<&'a Package, XtaskError> {
    let package = packages.iter().find(|package| *package.name == *name);
    package.ok_or_else(|| {
        XtaskError::Usage(format!(
            "package `{name}` not found; use the name in its Cargo.toml, such as holdfast-kv"
        ))
    })
}

/// Returns whether `test` and `lint` compile a package without `--all`. The others set `package.metadata.default-build = false`.
pub(crate) fn is_in_default_build(package: &Package) -> bool {
    package.metadata["default-build"] != false
}

/// Lists each package in the dependency tree that `options` select, as `name vX.Y.Z` and its features.
pub(crate) fn tree(
    root: &Path,
    options: &[&str],
) -> Result<BTreeSet<(String, String)>, XtaskError> {
    let mut cargo = command(root);
    cargo
        .args(["tree", "--color=never", "--prefix=none", "--format={p}|{f}"])
        .args(options);
    let text = crate::stdout_of(&mut cargo)?;
    let packages = text.lines().filter_map(|line| {
        let (package, features) = line.trim_end_matches(" (*)").rsplit_once('|')?;
        Some((package.split(" (").next()?.to_owned(), features.to_owned()))
    });
    Ok(packages.collect())
}

/// Returns a `cargo` command for the workspace at `root`.
///
/// Removes the variables that the outer `cargo run` set for the xtask package. Otherwise, build scripts that read them
/// would rerun whenever xtask and plain `cargo` are used alternately.
pub fn command(root: &Path) -> Command {
    let program = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let mut command = Command::new(program);
    command.current_dir(root);
    for (name, _) in std::env::vars_os() {
        let prefixes = [
            "CARGO_PKG_",
            "CARGO_MANIFEST_",
            "CARGO_CRATE_",
            "CARGO_BIN_",
        ];
        if name
            .to_str()
            .is_some_and(|n| prefixes.iter().any(|t| n.starts_with(t)))
        {
            command.env_remove(name);
        }
    }
    command
}

/// Builds workspace binaries and returns their paths by name. Cargo's progress goes to standard error.
pub fn build(
    root: &Path,
    binaries: &[&str],
    output: Output,
) -> Result<BTreeMap<String, PathBuf>, XtaskError> {
    let mut cargo = command(root);
    cargo.args(["build", "--workspace"]);
    for binary in binaries {
        cargo.args(["--bin", binary]);
    }
    built(&mut cargo, binaries, output)
}

/// Builds a package's binary as `cargo install` does, and returns its path.
pub fn build_release(
    root: &Path,
    package: &str,
    binary: &str,
    output: Output,
) -> Result<PathBuf, XtaskError> {
    build_standalone(root, package, binary, &["--release"], output)
}

/// Builds a package's binary with `options`, without the rest of the workspace, and returns its path.
pub fn build_standalone(
    root: &Path,
    package: &str,
    binary: &str,
    options: &[&str],
    output: Output,
) -> Result<PathBuf, XtaskError> {
    let mut cargo = command(root);
    cargo.args(["build", "--package", package, "--bin", binary]);
    cargo.args(options);
    let mut built = built(&mut cargo, &[binary], output)?;
    Ok(built.remove(binary).expect("built checks that it is there"))
}

/// Runs a build and returns its artifacts, including those that were up to date. Cargo prints its own errors.
pub(crate) fn artifacts(
    cargo: &mut Command,
    description: &str,
    output: Output,
) -> Result<Vec<Artifact>, XtaskError> {
    cargo.arg("--message-format=json-render-diagnostics");
    if output == Output::Json {
        cargo.arg("--quiet");
    }
    let finished = cargo
        .stderr(Stdio::inherit())
        .output()
        .map_err(XtaskError::io("run cargo"))?;
    if !finished.status.success() {
        return Err(XtaskError::Build(description.to_owned()));
    }

    let mut artifacts = Vec::new();
    for message in Message::parse_stream(&finished.stdout[..]) {
        let message = message.map_err(XtaskError::io("read cargo's build messages"))?;
        if let Message::CompilerArtifact(artifact) = message {
            artifacts.push(artifact);
        }
    }
    Ok(artifacts)
}

/// Runs a build and returns the executables that it produced.
pub(crate) fn executables(
    cargo: &mut Command,
    description: &str,
    output: Output,
) -> Result<Vec<(Artifact, PathBuf)>, XtaskError> {
    let with_path = |artifact: Artifact| {
        let path = artifact.executable.clone()?;
        Some((artifact, path.into()))
    };
    let artifacts = artifacts(cargo, description, output)?;
    Ok(artifacts.into_iter().filter_map(with_path).collect())
}

/// Runs a build that must produce `binaries`, and returns their paths by name.
pub(crate) fn built(
    cargo: &mut Command,
    binaries: &[&str],
    output: Output,
) -> Result<BTreeMap<String, PathBuf>, XtaskError> {
    let description = binaries.join(", ");
    let built: BTreeMap<_, _> = executables(cargo, &description, output)?
        .into_iter()
        .map(|(artifact, path)| (artifact.target.name, path))
        .collect();
    if binaries.iter().any(|name| !built.contains_key(*name)) {
        return Err(XtaskError::Build(description));
    }
    Ok(built)
}

/// Builds one binary and returns its path.
pub fn build_one(root: &Path, binary: &str, output: Output) -> Result<PathBuf, XtaskError> {
    let mut built = build(root, &[binary], output)?;
    Ok(built.remove(binary).expect("build checks that it is there"))
}

/// Returns the default number of parallel processes.
pub fn processors() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}
