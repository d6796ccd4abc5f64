//! A snapshot of the working tree, and its instrumented copy.

use super::lanes::TestedLane;
use super::mutant::Mutant;
use super::{find, rewrite};
use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;
use xtask::XtaskError;

/// The content of each file that Git does not ignore. It is read once, so that the user can keep editing.
pub(super) struct Tree {
    files: BTreeMap<String, Vec<u8>>,
}

impl Tree {
    pub(super) fn read(root: &Path) -> Result<Tree, XtaskError> {
        let mut git = Command::new("git");
        git.args([
            "ls-files",
            "-z",
            "--cached",
            "--others",
            "--exclude-standard",
        ]);
        let names = xtask::stdout_of(git.current_dir(root))?;

        let mut files = BTreeMap::new();
        for name in names.split('\0').filter(|name| root.join(name).is_file()) {
            let content = std::fs::read(root.join(name));
            let content = content.map_err(XtaskError::io(format!("read {name}")))?;
            files.insert(name.to_owned(), content);
        }
        Ok(Tree { files })
    }

    pub(super) fn text(&self, file: &str) -> String {
        String::from_utf8_lossy(&self.files[file]).into_owned()
    }

    /// Returns all mutants of the files that `lanes` cover. If `prefixes` are given, a file's path must start with one.
    pub(super) fn mutants(&self, lanes: &[TestedLane], prefixes: &[String]) -> Vec<Mutant> {
        let is_selected = |file: &&String| {
            lanes.iter().any(|lane| lane.covers(file))
                && (prefixes.is_empty() || prefixes.iter().any(|prefix| file.starts_with(prefix)))
        };

        let mut mutants = Vec::new();
        for file in self.files.keys().filter(is_selected) {
            match find::mutants(file, &self.text(file)) {
                Ok(found) => mutants.extend(found),
                // syn rejects some valid code. If the code is invalid, the build reports it.
                Err(error) => {
                    let line = error.span().start().line;
                    eprintln!("warning: skipping {file}: cannot parse line {line}: {error}");
                }
            }
        }
        mutants
    }

    /// Makes `directory` a copy of the tree with these mutants. Files that are already correct keep their modification time.
    pub(super) fn write(&self, directory: &Path, mutants: &[&Mutant]) -> Result<(), XtaskError> {
        let rewritten = self.instrument(mutants)?;
        if directory.exists() {
            let operation = format!("remove outdated files from {}", directory.display());
            (self.remove_outdated(directory, "")).map_err(XtaskError::io(operation))?;
        }

        for (name, original) in &self.files {
            let content = rewritten.get(name).map_or(&original[..], String::as_bytes);
            let path = directory.join(name);
            if !std::fs::read(&path).is_ok_and(|old| old == content) {
                std::fs::create_dir_all(path.parent().unwrap_or(directory))
                    .and_then(|()| std::fs::write(&path, content))
                    .map_err(XtaskError::io(format!("write {}", path.display())))?;
            }
        }
        Ok(())
    }

    /// Returns the new text of the files that change.
    fn instrument(&self, mutants: &[&Mutant]) -> Result<BTreeMap<String, String>, XtaskError> {
        let mut by_file: BTreeMap<&str, Vec<&Mutant>> = BTreeMap::new();
        for mutant in mutants {
            by_file.entry(&mutant.file).or_default().push(mutant);
        }

        let mut rewritten = BTreeMap::new();
        let mut by_crate: BTreeMap<String, Vec<&Mutant>> = BTreeMap::new();
        for (file, mutants) in by_file {
            let text = rewrite::instrument(&self.text(file), &mutants);
            rewritten.insert(file.to_owned(), text);
            let crate_root = self.crate_root(file)?;
            by_crate.entry(crate_root).or_default().extend(mutants);
        }

        for (crate_root, mutants) in by_crate {
            let text = (rewritten.entry(crate_root)).or_insert_with_key(|file| self.text(file));
            text.push_str(&rewrite::switches(&mutants));
        }
        Ok(rewritten)
    }

    fn crate_root(&self, file: &str) -> Result<String, XtaskError> {
        (file.rsplit_once("/src/"))
            .map(|(package, _)| format!("{package}/src/lib.rs"))
            .filter(|crate_root| self.files.contains_key(crate_root))
            .ok_or_else(|| XtaskError::Usage(format!("{file} is not part of a library")))
    }

    fn remove_outdated(&self, directory: &Path, prefix: &str) -> std::io::Result<()> {
        for entry in std::fs::read_dir(directory)? {
            let entry = entry?;
            let name = format!("{prefix}{}", entry.file_name().display());
            if entry.file_type()?.is_dir() {
                self.remove_outdated(&entry.path(), &format!("{name}/"))?;
                if std::fs::read_dir(entry.path())?.next().is_none() {
                    std::fs::remove_dir(entry.path())?;
                }
            } else if !self.files.contains_key(&name) {
                std::fs::remove_file(entry.path())?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::SystemTime;

    #[test]
    fn only_changed_files_are_written_and_outdated_ones_are_removed() {
        let names = ["a/src/lib.rs", "a/src/b.rs", "a/src/c.rs", "a/old/d.rs"];
        let files = names.map(|name| (name.to_owned(), b"fn f() { g(); }".to_vec()));
        let mut tree = Tree {
            files: files.into(),
        };
        let copy = tempfile::tempdir().unwrap();
        let open = |name| std::fs::File::open(copy.path().join(name)).unwrap();
        tree.write(copy.path(), &[]).unwrap();
        for name in names {
            open(name).set_modified(SystemTime::UNIX_EPOCH).unwrap();
        }

        tree.files.remove("a/old/d.rs");
        let mutants = find::mutants("a/src/b.rs", &tree.text("a/src/b.rs")).unwrap();
        tree.write(copy.path(), &[&mutants[0]]).unwrap();

        let modified = |name| open(name).metadata().unwrap().modified().unwrap();
        assert_ne!(modified("a/src/lib.rs"), SystemTime::UNIX_EPOCH);
        assert_ne!(modified("a/src/b.rs"), SystemTime::UNIX_EPOCH);
        assert_eq!(modified("a/src/c.rs"), SystemTime::UNIX_EPOCH);
        assert!(!copy.path().join("a/old").exists());
    }
}
