//! The packages hold an engine that runs where there is no checkout.
#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "packages are files, and what is in them are processes"
)]

use holdfast_fixtures::free_ports;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use xtask::{Output, dist};

/// The engine that `cargo xtask test` has built; `None`, and a counted line, when the tests run without it.
fn engine() -> Option<PathBuf> {
    let engine = std::env::var_os(holdfast_fixtures::ENGINE).map(PathBuf::from);
    if engine.is_none() {
        holdfast_fixtures::skip(&format!(
            "packages: {} names no engine",
            holdfast_fixtures::ENGINE
        ));
    }
    engine
}

#[track_caller]
fn run(command: &mut Command) -> String {
    let output = command.output().expect("it starts");
    assert!(output.status.success(), "{command:?}: {output:?}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

struct Killed(Child);

impl Drop for Killed {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Starts an unpacked engine with the sample configuration, but for places that only root may write to and ports that may
/// be taken, and has it keep a value.
fn assert_serves(engine: &Path, configuration: &Path, work: &Path) {
    let address = || format!("127.0.0.1:{}", free_ports(1)[0]);
    let clients = address();
    let peers = address();
    let mut serve = Command::new(engine);
    serve.args([
        "serve",
        "--listen",
        &clients,
        "--peer-listen",
        &peers,
        "--data",
    ]);
    serve
        .arg(work.join("data"))
        .arg("--config")
        .arg(configuration);
    serve.current_dir(work).stderr(Stdio::null());
    let _serving = Killed(serve.spawn().expect("it starts"));
    let kv = |arguments: &[&str]| {
        let mut kv = Command::new(engine);
        kv.args(["--endpoint", &clients, "kv"]).args(arguments);
        kv.output().expect("it starts")
    };
    let deadline = Instant::now() + Duration::from_secs(60);
    while !kv(&["put", "greeting", "hello"]).status.success() {
        assert!(Instant::now() < deadline, "it does not serve");
        std::thread::sleep(Duration::from_millis(50));
    }
    assert_eq!(kv(&["get", "greeting"]).stdout, b"hello");
}

#[test]
fn release_packages_unpack_and_the_binary_serves() {
    let Some(engine) = engine() else { return };
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let work = tempfile::tempdir().unwrap();
    // A release has no symbols either, and they are slow to compress.
    let stripped = work.path().join("engine");
    run(Command::new("strip").arg("-o").arg(&stripped).arg(engine));
    let files = dist::pack(
        &root,
        &stripped,
        "notices",
        &work.path().join("dist"),
        1,
        Output::Json,
    )
    .unwrap();

    let tarball = &files[0];
    run(Command::new("tar")
        .arg("-C")
        .arg(work.path())
        .arg("-xzf")
        .arg(tarball));
    let name = tarball.file_name().unwrap().to_string_lossy().into_owned();
    let directory = work.path().join(name.trim_end_matches(".tar.gz"));
    assert_eq!(
        std::fs::read(directory.join("THIRD-PARTY-NOTICES")).unwrap(),
        b"notices"
    );
    assert_serves(
        &directory.join("engine"),
        &directory.join("node.toml"),
        work.path(),
    );

    let Some(package) = files.get(1) else {
        holdfast_fixtures::skip("the Debian package: dpkg-deb is missing");
        return;
    };
    let info = run(Command::new("dpkg-deb").arg("--info").arg(package));
    assert!(info.contains("Depends: adduser, libc6 (>= 2."), "{info}");
    assert!(
        info.contains("postinst") && info.contains("conffiles"),
        "{info}"
    );
    let tree = work.path().join("tree");
    run(Command::new("dpkg-deb")
        .arg("--extract")
        .arg(package)
        .arg(&tree));
    assert_eq!(
        std::fs::read(tree.join("usr/share/doc/holdfast/THIRD-PARTY-NOTICES")).unwrap(),
        b"notices"
    );
    let unit = std::fs::read_to_string(tree.join("usr/lib/systemd/system/holdfast.service"));
    assert!(
        unit.unwrap()
            .contains("ExecStart=/usr/bin/engine serve --config /etc/holdfast/node.toml")
    );
    std::fs::remove_dir_all(work.path().join("data")).unwrap();
    assert_serves(
        &tree.join("usr/bin/engine"),
        &tree.join("etc/holdfast/node.toml"),
        work.path(),
    );
}

#[test]
fn the_simulator_is_packed_with_its_manual_and_examples() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let work = tempfile::tempdir().unwrap();
    let programs = ["/bin/true", "/bin/false"].map(Into::into);
    let tarball = dist::pack_simulator(&root, &programs, "notices", work.path(), 1).unwrap();

    let listing = run(Command::new("tar").arg("-tvf").arg(tarball));
    for (mode, name) in [
        ("-rwxr-xr-x", "/holdfast-sim"),
        ("-rwxr-xr-x", "/holdfast-what-if"),
        ("-rw-r--r--", "/examples/split-brain.toml"),
        ("-rw-r--r--", "/README.md"),
        ("-rw-r--r--", "/THIRD-PARTY-NOTICES"),
    ] {
        let is_entry = |line: &str| line.starts_with(mode) && line.ends_with(name);
        assert!(listing.lines().any(is_entry), "{name}: {listing}");
    }
}
