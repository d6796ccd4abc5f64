//! Third-party linters for licences, workflows and scripts. Their configuration is in `.config`.

use super::{files, read};
use crate::clients::{self, Client, Source};
use crate::{Output, XtaskError, tools};
use std::path::{Path, PathBuf};
use std::process::Command;

/// The scripts that predate the linters and are exempt from them.
const UNLINTED: &str = ".config/unlinted-scripts.txt";

/// One run of a linter.
pub struct Linter {
    pub name: &'static str,
    client: Client,
    options: &'static str,
    files: Vec<PathBuf>,
}

const fn pinned(program: &'static str, source: Source, version: &'static str) -> Client {
    Client {
        program,
        source,
        package: program,
        version,
        with: &[],
        variable: "",
        needed_for: "lint",
    }
}

const DENY: Client = pinned("cargo-deny", Source::CondaProgram, "0.19.0");
const ACTIONLINT: Client = pinned("actionlint", Source::CondaProgram, "1.7.12");
const RUFF: Client = pinned("ruff", Source::PythonProgram, "0.17.9");
const MYPY: Client = pinned("mypy", Source::PythonProgram, "2.5.0");
const OXLINT: Client = pinned("oxlint", Source::NodeLibrary, "1.101.0");
const TSC: Client = Client {
    package: "typescript",
    ..pinned("tsc", Source::NodeLibrary, "7.1.2")
};

/// Returns the linters that have something to check.
pub fn linters(root: &Path) -> Result<Vec<Linter>, XtaskError> {
    let workflows = files(root, Path::new(".github/workflows"), &[".yml", ".yaml"])?;
    let python = scripts(root, &[".py"])?;
    let javascript = scripts(root, &[".js", ".mjs", ".cjs"])?;
    let runs = [
        (
            "cargo-deny",
            DENY,
            "--workspace --locked check licenses --config",
            vec![".config/deny.toml".into()],
        ),
        ("actionlint", ACTIONLINT, "", workflows),
        (
            "mypy",
            MYPY,
            "--strict --cache-dir=/dev/null --follow-imports=silent",
            without_tests(&python),
        ),
        (
            "ruff",
            RUFF,
            "check --no-cache --config=.config/ruff.toml",
            python.clone(),
        ),
        (
            "ruff format",
            RUFF,
            "format --check --no-cache --config=.config/ruff.toml",
            python,
        ),
        (
            "tsc",
            TSC,
            "--noEmit --allowJs --checkJs --strict --target es2025 --module preserve",
            without_tests(&javascript),
        ),
        (
            "oxlint",
            OXLINT,
            "--deny correctness --deny suspicious",
            javascript,
        ),
    ];
    let linters = runs.map(|(name, client, options, files)| Linter {
        name,
        client,
        options,
        files,
    });
    Ok(linters
        .into_iter()
        .filter(|linter| !linter.files.is_empty())
        .collect())
}

fn scripts(root: &Path, endings: &[&str]) -> Result<Vec<PathBuf>, XtaskError> {
    let list = read(root, Path::new(UNLINTED))?;
    let exempt: Vec<&Path> = list
        .lines()
        .filter(|line| !line.is_empty() && !line.starts_with('#'))
        .map(Path::new)
        .collect();
    if let Some(missing) = exempt.iter().find(|file| !root.join(file).is_file()) {
        return Err(XtaskError::Usage(format!(
            "{UNLINTED}: {} not found; update or remove its line",
            missing.display()
        )));
    }

    let mut scripts = files(root, Path::new(""), endings)?;
    scripts.retain(|file| !exempt.contains(&file.as_path()));
    Ok(scripts)
}

/// Filters out tests, which are linted but need no type annotations.
fn without_tests(files: &[PathBuf]) -> Vec<PathBuf> {
    let is_test = |file: &Path| {
        file.iter()
            .any(|part| part == "tests" || part.to_string_lossy().starts_with("test_"))
    };
    files
        .iter()
        .filter(|file| !is_test(file))
        .cloned()
        .collect()
}

impl Linter {
    /// Returns the linter's command, using the pinned version or else the one in `PATH`. Returns `None` if neither is
    /// available.
    pub fn command(&self, root: &Path, output: Output) -> Result<Option<Command>, XtaskError> {
        let Client {
            program, source, ..
        } = self.client;
        let mut command = Command::new(match clients::ensure(root, &self.client, output)? {
            Some(home) if source == Source::NodeLibrary => {
                home.join("node_modules/.bin").join(program)
            }
            Some(path) => path,
            None if tools::is_there(program) => program.into(),
            None => return Ok(None),
        });
        command
            .current_dir(root)
            .args(self.options.split_whitespace())
            .args(&self.files);
        Ok(Some(command))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_scripts_are_linted_and_only_their_source_is_type_checked() {
        let directory = tempfile::tempdir().unwrap();
        let root = directory.path();
        for file in [UNLINTED, "old.py", "new.py", "tests/new.py"] {
            std::fs::create_dir_all(root.join(file).parent().unwrap()).unwrap();
            std::fs::write(root.join(file), "# comment\nold.py\n").unwrap();
        }
        let found = scripts(root, &[".py"]).unwrap();
        assert_eq!(found, ["new.py", "tests/new.py"].map(PathBuf::from));
        assert_eq!(without_tests(&found), [PathBuf::from("new.py")]);

        std::fs::remove_file(root.join("old.py")).unwrap();
        let error = scripts(root, &[".py"]).unwrap_err().to_string();
        assert!(error.contains("old.py not found"), "{error}");
    }
}
