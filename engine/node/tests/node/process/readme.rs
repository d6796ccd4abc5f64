//! The manual: its commands work as written, and its links resolve.

use crate::process::engine::ENGINE;
use holdfast_fixtures::free_ports;
use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

/// A number such that its tenfold and the three ports after it are free.
fn free_decade() -> u16 {
    // Twenty consecutive ports contain a whole decade.
    free_ports(20)[0] / 10 + 1
}

#[test]
fn the_cluster_of_the_readme_comes_up_as_written() {
    let readme = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../README.md");
    let readme = std::fs::read_to_string(readme).expect("there is a README");
    let block = readme
        .split("```")
        .find(|block| block.contains("engine serve --id"))
        .expect("it says how a cluster is started");
    let (build, commands): (Vec<&str>, Vec<&str>) = block
        .lines()
        .filter(|line| !line.is_empty())
        .partition(|line| line.starts_with("cargo build"));
    assert_eq!(
        build,
        ["cargo build --release --package holdfast-node --bin engine"]
    );
    assert_eq!(commands.len(), 4, "five commands in all: {commands:?}");
    let directory = tempfile::tempdir().expect("a folder");
    let data = directory.path().join("data").display().to_string();
    let mut script = commands.join("\n");
    for (written, local) in [
        ("target/release/engine", ENGINE),
        ("127.0.0.1:749", &format!("127.0.0.1:{}", free_decade())),
        ("127.0.0.1:759", &format!("127.0.0.1:{}", free_decade())),
        ("/tmp/holdfast", &data),
    ] {
        assert!(script.contains(written), "{written} in {script}");
        script = script.replace(written, local);
    }
    let script = format!("trap 'kill $(jobs -p); wait' EXIT\n{script}");
    let output = Command::new("bash").args(["-e", "-c", &script]).output();
    let output = output.expect("there is bash");
    let stdout = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{script}\n{output:?}");
    assert_eq!(stdout, "revision 2\nhello", "{script}");
}

fn root() -> PathBuf {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    root.canonicalize().expect("the repository")
}

/// Runs the first block under "Quick start" in an empty directory, with a node on free ports.
fn run_quick_start(page: &Path) {
    let text = fs::read_to_string(page).expect("a page");
    let block = text
        .split_once("\n## Quick start\n")
        .and_then(|(_, rest)| rest.split("```").nth(1)?.strip_prefix("sh\n"))
        .unwrap_or_else(|| panic!("{} has no quick start", page.display()));
    if block.contains("curl ") && holdfast_fixtures::left_out() {
        return;
    }

    let directory = tempfile::tempdir().expect("a directory");
    std::os::unix::fs::symlink(root().join("fixtures"), directory.path().join("fixtures"))
        .expect("a link");
    let ports = free_ports(2);
    let [clients, peers] = [0, 1].map(|index| format!("127.0.0.1:{}", ports[index]));
    let binaries = Path::new(ENGINE).parent().expect("a directory");
    let script = format!(
        "trap 'kill $(jobs -p) 2>/dev/null || true; wait' EXIT\nPATH={}:$PATH\n{}",
        binaries.display(),
        block.replace("127.0.0.1:7480", &clients)
    );

    let mut bash = Command::new("bash");
    bash.args(["-e", "-c", &script]).current_dir(&directory);
    bash.env("HOLDFAST_NODE__LISTEN", &clients);
    bash.env("HOLDFAST_NODE__PEER_LISTEN", peers);
    let output = bash
        .env("HOLDFAST_ENDPOINT", &clients)
        .output()
        .expect("bash");
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{}:\n{errors}", page.display());
}

#[test]
fn the_quick_start_of_every_service_works_as_written() {
    let services = fs::read_dir(root().join("engine/services")).expect("a directory");
    let pages = services.map(|entry| entry.expect("an entry").path().join("README.md"));
    let mut pages = Vec::from_iter(pages.filter(|page| page.exists()));
    pages.push(root().join("engine/kv/README.md"));
    assert!(pages.len() >= 16, "{pages:?}");
    pages.iter().for_each(|page| run_quick_start(page));
}

fn markdown_files(directory: &Path, files: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(directory).expect("a directory") {
        let path = entry.expect("an entry").path();
        if path.is_dir()
            && ![".git", "target", "runs"]
                .iter()
                .any(|name| path.ends_with(name))
        {
            markdown_files(&path, files);
        } else if path.extension().is_some_and(|extension| extension == "md") {
            files.push(
                path.strip_prefix(root())
                    .expect("below the root")
                    .to_owned(),
            );
        }
    }
}

#[test]
fn the_link_checker_finds_no_broken_link_in_the_manual() {
    let mut files = Vec::new();
    markdown_files(&root(), &mut files);
    assert!(files.len() > 50, "{files:?}");

    let mut check = Command::new(ENGINE);
    check.args(["links", "check", "--no-external"]).args(files);
    let output = check
        .current_dir(root())
        .output()
        .expect("the engine starts");
    let report = String::from_utf8_lossy(&output.stdout);
    assert!(
        output.status.success(),
        "{report}{}",
        String::from_utf8_lossy(&output.stderr)
    );
}
