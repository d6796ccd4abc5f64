//! Selects packages, builds their test binaries, and lists the tests in them.

use super::Arguments;
use crate::{Output, XtaskError, cargo, lint, tools};
use cargo_metadata::{MetadataCommand, Package, TargetKind};
use std::path::{Path, PathBuf};
use std::process::Command;

/// Directories whose tests may start the binary `engine`.
const ENGINE_USERS: [&str; 6] = [
    "engine/blobs",
    "engine/kv",
    "engine/services",
    "engine/node",
    "scenarios",
    "xtask",
];
/// The script that lowers the optimisation level of test binaries. Cargo's profiles cannot tell them from libraries.
const TEST_WRAPPER: &str = "xtask/test-wrapper.sh";

/// The packages under test.
pub struct Selection<'a> {
    pub root: &'a Path,
    pub packages: Vec<Package>,
    /// Cargo's options for features. A run of only the core uses those of the first `simulate`, to reuse its artefacts.
    features: &'static [&'static str],
}

/// A test binary.
pub struct Program {
    /// The binary's name in nextest's format: the package, then the target unless that is the library.
    pub id: String,
    executable: PathBuf,
    directory: PathBuf,
}

impl<'a> Selection<'a> {
    /// Selects the packages that are named, or else all. Returns those of the core, and the others.
    pub fn stages(root: &'a Path, arguments: &Arguments) -> Result<(Self, Self), XtaskError> {
        let names = &arguments.package;
        let mut command = MetadataCommand::new();
        let metadata = command
            .manifest_path(root.join("Cargo.toml"))
            .no_deps()
            .exec()?;
        let core = metadata.workspace_metadata["core"]
            .as_array()
            .into_iter()
            .flatten();
        let core: Vec<&str> = core.filter_map(|name| name.as_str()).collect();

        let mut packages = metadata.packages;
        for name in names.iter().map(String::as_str).chain(core.iter().copied()) {
            cargo::find(&packages, name)?;
        }
        packages.retain(|package| names.is_empty() || names.contains(&package.name));

        let (first, mut second): (Vec<_>, Vec<_>) = packages
            .into_iter()
            .partition(|package| core.contains(&package.name.as_str()));
        if arguments.core {
            second.clear();
        }

        // Two stages with different features would compile the cluster and its dependents twice.
        let features: &[&str] = if second.is_empty() {
            &["--no-default-features"]
        } else {
            &[]
        };
        let select = |packages| Selection {
            root,
            packages,
            features,
        };
        Ok((select(first), select(second)))
    }

    pub fn needs_engine(&self) -> bool {
        let directories = ENGINE_USERS.map(|directory| self.root.join(directory));
        self.packages.iter().any(|package| {
            directories
                .iter()
                .any(|directory| package.manifest_path.starts_with(directory))
        })
    }

    /// Narrows the selection to libraries with doc examples: rustdoc takes seconds to find that a crate has none.
    pub fn with_doc_examples(&self) -> Result<Option<Self>, XtaskError> {
        let mut packages = Vec::new();
        for package in &self.packages {
            if lint::tests::has_doc_examples(package)? {
                packages.push(package.clone());
            }
        }
        Ok((!packages.is_empty()).then_some(Selection { packages, ..*self }))
    }

    /// Returns a cargo command for these packages.
    pub fn cargo(&self, subcommand: &[&str]) -> Command {
        let mut command = cargo::command(self.root);
        let wrapper = self.root.join(TEST_WRAPPER);
        if wrapper.is_file()
            && tools::is_there("bash")
            && std::env::var_os("RUSTC_WRAPPER").is_none()
        {
            command.env("RUSTC_WRAPPER", wrapper);
        }
        command
            .args(subcommand)
            .args(["--package", cargo::FEATURES])
            .args(self.features);
        for package in &self.packages {
            command.args(["--package", &package.name]);
        }
        command
    }

    pub fn build(&self, output: Output) -> Result<Vec<Program>, XtaskError> {
        if self.packages.is_empty() {
            return Ok(Vec::new());
        }
        let mut command = self.cargo(&["test", "--tests", "--no-run"]);
        let mut programs = Vec::new();
        for (artifact, executable) in cargo::executables(&mut command, "the tests", output)? {
            let package = self
                .packages
                .iter()
                .find(|package| package.id == artifact.package_id);
            let Some(package) = package.filter(|_| artifact.profile.test) else {
                continue;
            };
            let id = match &artifact.target.kind[0] {
                TargetKind::Lib => package.name.to_string(),
                TargetKind::Test => format!("{}::{}", package.name, artifact.target.name),
                kind => format!("{}::{kind}/{}", package.name, artifact.target.name),
            };
            let directory = artifact.manifest_path.with_file_name("").into();
            programs.push(Program {
                id,
                executable,
                directory,
            });
        }
        programs.sort_by(|left, right| left.id.cmp(&right.id));
        Ok(programs)
    }
}

impl Program {
    /// Returns the command that runs it as cargo would.
    pub fn command(&self) -> Command {
        let mut command = Command::new(&self.executable);
        command.current_dir(&self.directory);
        command.env("CARGO_MANIFEST_DIR", &self.directory);
        command
    }

    /// Lists the tests that these options of the test harness select.
    pub fn list(&self, options: &[&str]) -> Result<Vec<String>, XtaskError> {
        let text = crate::stdout_of(self.command().arg("--list").args(options))?;
        let names = text.lines().filter_map(|line| line.strip_suffix(": test"));
        Ok(names.map(str::to_owned).collect())
    }
}
