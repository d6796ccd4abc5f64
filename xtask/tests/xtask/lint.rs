//! What `cargo xtask lint` reports and accepts in a small workspace with the same layout.
#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "the fixture is in a temporary directory of the operating system"
)]

use std::fs;
use std::path::Path;
use tempfile::TempDir;
use xtask::lint::{Finding, findings};

/// Each package with its directory and its dependencies.
const PACKAGES: [(&str, &str, &[&str]); 11] = [
    ("holdfast-host", "engine/host", &[]),
    ("holdfast-raft", "engine/protocols/raft", &[]),
    ("holdfast-log", "engine/storage/log", &["holdfast-host"]),
    (
        "holdfast-replica",
        "engine/replication/replica",
        &["holdfast-log", "holdfast-raft"],
    ),
    ("holdfast-kv", "engine/kv", &["holdfast-replica"]),
    ("holdfast-keys", "engine/services/keys", &[]),
    ("holdfast-cluster", "engine/cluster", &["holdfast-kv"]),
    ("holdfast-sim", "sim", &["holdfast-host", "madsim"]),
    (
        "holdfast-scenarios",
        "scenarios",
        &["holdfast-sim", "holdfast-kv"],
    ),
    ("holdfast-reports", "reports", &["polars"]),
    ("xtask", "xtask", &["holdfast-reports"]),
];

/// A workspace with a crate in every layer. Third-party crates are empty ones beside it, so that nothing is fetched.
struct Fixture {
    dir: TempDir,
}

impl Fixture {
    fn build() -> Fixture {
        let fixture = Fixture {
            dir: tempfile::tempdir().unwrap(),
        };
        let mut workspace = String::from("[workspace]\nresolver = \"3\"\nmembers = [");
        for (_, directory, _) in PACKAGES {
            workspace += &format!("\"{directory}\", ");
        }
        workspace +=
            "]\n[workspace.lints.rust]\nunsafe_code = \"deny\"\n[workspace.dependencies]\n";
        for (name, directory, _) in PACKAGES {
            workspace += &format!("{name} = {{ path = \"{directory}\" }}\n");
        }
        for disallowed in ["madsim", "polars", "rusqlite", "wrapper"] {
            workspace += &format!("{disallowed} = {{ path = \"../others/{disallowed}\" }}\n");
            let dependencies: &[&str] = if disallowed == "wrapper" {
                &["madsim = { path = \"../madsim\" }"]
            } else {
                &[]
            };
            fixture.package(&format!("../others/{disallowed}"), disallowed, dependencies);
        }
        fixture.write("Cargo.toml", &workspace);
        for file in [
            "ARCHITECTURE.md",
            "CHANGELOG.md",
            "Cargo.lock",
            "LICENSE",
            "README.md",
            "clippy.toml",
            "fixtures/README.md",
        ] {
            fixture.write(file, "");
        }
        for (name, directory, below) in PACKAGES {
            let below: Vec<String> = below
                .iter()
                .map(|b| format!("{b} = {{ workspace = true }}"))
                .collect();
            let below: Vec<&str> = below.iter().map(String::as_str).collect();
            fixture.package(directory, name, &below);
        }
        fixture
    }

    fn root(&self) -> std::path::PathBuf {
        self.dir.path().join("house")
    }

    fn write(&self, file: &str, text: &str) {
        let path = self.root().join(file);
        fs::create_dir_all(self.root()).unwrap();
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }

    fn append(&self, file: &str, text: &str) {
        let before = fs::read_to_string(self.root().join(file)).unwrap();
        self.write(file, &(before + text));
    }

    fn package(&self, directory: &str, name: &str, dependencies: &[&str]) {
        let layer = match directory.split('/').nth(1).unwrap_or(directory) {
            "protocols" => "protocol",
            "kv" => "base",
            "services" => "service",
            "reports" | "xtask" => "tools",
            other => other,
        };
        let mut manifest = format!(
            "[package]\nname = \"{name}\"\nversion = \"0.1.0\"\nedition = \"2024\"\nmetadata.layer = \"{layer}\"\n"
        );
        manifest += "[lints]\nworkspace = true\n\n[dependencies]\n";
        for dependency in dependencies {
            manifest += &format!("{dependency}\n");
        }
        if directory.starts_with("..") {
            manifest = manifest.replace("[lints]\nworkspace = true\n", "[workspace]\n");
        }
        self.write(&format!("{directory}/Cargo.toml"), &manifest);
        self.write(&format!("{directory}/src/lib.rs"), "//! A room.\n");
    }

    fn depend(&self, directory: &str, on: &str) {
        self.append(
            &format!("{directory}/Cargo.toml"),
            &format!("{on} = {{ workspace = true }}\n"),
        );
    }

    fn findings(&self) -> Vec<Finding> {
        findings(&self.root()).unwrap()
    }

    /// The only finding, as it is printed.
    #[track_caller]
    fn finding(&self) -> String {
        let findings = self.findings();
        let lines: Vec<String> = findings.iter().map(Finding::to_string).collect();
        assert_eq!(lines.len(), 1, "{lines:#?}");
        lines[0].clone()
    }
}

#[test]
fn clean_workspace_has_no_findings() {
    assert_eq!(Fixture::build().findings(), []);
}

#[test]
fn a_service_that_opens_a_file_is_found() {
    let fixture = Fixture::build();
    fixture.append(
        "engine/kv/src/lib.rs",
        "\n/// Reads it.\npub fn read() -> Vec<u8> {\n    std::fs::read(\"x\").unwrap()\n}\n",
    );
    assert_eq!(
        fixture.finding(),
        "engine/kv/src/lib.rs:5: [host] `std::fs`; use the `Disk` that `Host::blocking` provides"
    );
}

#[test]
fn banned_apis_are_detected_in_every_syntactic_form() {
    for (source, line, ban) in [
        ("use std::{\n    io,\n    fs::File,\n};", 4, "`std::fs`"),
        ("use std::net::{SocketAddr, TcpStream};", 2, "`std::net`"),
        (
            "use std::{collections::{BTreeMap}, thread};",
            2,
            "`std::thread`",
        ),
        ("fn f() { ::std::thread::yield_now() }", 2, "`std::thread`"),
        (
            "fn f() { std :: time :: Instant :: now(); }",
            2,
            "`Instant::now`",
        ),
        (
            "fn f() { std::time::SystemTime::now(); }",
            2,
            "`SystemTime::now`",
        ),
        ("fn f() { tokio::spawn(async {}); }", 2, "`tokio::spawn`"),
        ("use tokio::time::sleep;", 2, "`tokio::time`"),
        ("use tokio::{net, sync};", 2, "`tokio::net`"),
        ("use rand::thread_rng;", 2, "`thread_rng`"),
        ("fn f() { OsRng.next_u32(); }", 2, "`OsRng`"),
        (
            "fn f() { tokio::select! { a = b => a } }",
            2,
            "`tokio::select!`",
        ),
    ] {
        let fixture = Fixture::build();
        fixture.append(
            "engine/replication/replica/src/lib.rs",
            &format!("{source}\n"),
        );
        let finding = fixture.finding();
        let expected = format!("engine/replication/replica/src/lib.rs:{line}: [host] {ban}");
        assert!(
            finding.starts_with(&expected),
            "{source}\nis found as\n{finding}"
        );
    }
}

#[test]
fn banned_api_lookalikes_and_exempt_code_are_not_reported() {
    let fixture = Fixture::build();
    fixture.append(
        "sim/src/lib.rs",
        r##"// std::fs::read
/// `std::thread` is not used.
const NAMES: [&str; 2] = ["std::fs", r#"tokio::spawn "quoted" "#];
use std::{collections::BTreeMap, io, net::{IpAddr, SocketAddr}};
fn f(my_thread_rng: u8, now: Instant) { tokio::select! { biased; a = b => a } }
mod fs { fn std() {} }
#[cfg(test)]
mod tests { fn f() { std::fs::read("x"); if true {} std::thread::yield_now(); } }
"##,
    );
    fixture.write("sim/tests/disk.rs", "use std::fs;\n");
    fixture.write("engine/host/src/tokio_host/disk.rs", "use std::fs;\n");
    fixture.write("engine/cli/src/os/mod.rs", "use std::net::SocketAddr;\n");
    assert_eq!(fixture.findings(), []);
}

#[test]
fn file_name_alone_does_not_exempt_a_module_as_test_code() {
    // Declared for tests only, in a file of its own, with a module in it.
    let fixture = Fixture::build();
    fixture.append("sim/src/lib.rs", "#[cfg(test)]\nmod tests;\nmod disk;\n");
    fixture.write("sim/src/tests.rs", "use std::fs;\n");
    fixture.write("sim/src/tests/more.rs", "use std::fs;\n");
    fixture.write("sim/src/disk.rs", "#[cfg(test)]\nmod tests;\n");
    fixture.write("sim/src/disk/tests.rs", "use std::fs;\n");
    assert_eq!(fixture.findings(), []);
    // Of that name, and part of what ships.
    for file in [
        "sim/src/full/tests.rs",
        "sim/src/tests/more.rs",
        "sim/src/benches/run.rs",
    ] {
        let fixture = Fixture::build();
        fixture.append("sim/src/lib.rs", "mod tests;\nmod benches;\nmod full;\n");
        fixture.write(file, "use std::fs;\n");
        let expected = format!("{file}:1: [host] `std::fs`");
        assert!(fixture.finding().starts_with(&expected), "{file}");
    }
}

#[test]
fn code_after_a_test_module_is_linted() {
    let fixture = Fixture::build();
    let source = "#[cfg(test)]\nmod tests { fn f() { { } } }\nuse std::fs;\n";
    fixture.append("sim/src/lib.rs", source);
    assert!(
        fixture
            .finding()
            .starts_with("sim/src/lib.rs:4: [host] `std::fs`")
    );
}

#[test]
fn a_dependency_on_a_higher_layer_is_found() {
    let fixture = Fixture::build();
    fixture.depend("engine/protocols/raft", "holdfast-host");
    assert_eq!(
        fixture.finding(),
        "engine/protocols/raft/Cargo.toml:10: [layers] holdfast-raft depends on holdfast-host, which is not in a lower \
         layer; it may depend on the layers [common]"
    );
    let fixture = Fixture::build();
    fixture.append("engine/storage/log/Cargo.toml", "[dev-dependencies]\n");
    fixture.append(
        "reports/Cargo.toml",
        "holdfast-host = { workspace = true }\n",
    );
    let finding = fixture.finding();
    assert!(
        finding.contains("holdfast-reports depends on holdfast-host"),
        "{finding}"
    );
    assert!(
        finding.ends_with("it may depend on the layers [common, record, tools]"),
        "{finding}"
    );
}

#[test]
fn a_dev_dependency_on_a_higher_layer_is_found() {
    let fixture = Fixture::build();
    fixture.append(
        "engine/host/Cargo.toml",
        "[dev-dependencies]\nholdfast-raft = { workspace = true }\n",
    );
    assert!(
        fixture
            .finding()
            .contains("holdfast-host depends on holdfast-raft")
    );
}

#[test]
fn the_simulator_knows_no_engine_and_the_cluster_no_service() {
    for (directory, dependency) in [
        ("sim", "holdfast-raft"),
        ("engine/cluster", "holdfast-keys"),
    ] {
        let fixture = Fixture::build();
        fixture.depend(directory, dependency);
        let finding = fixture.finding();
        assert!(
            finding.contains(&format!("{dependency}, which is not in a lower layer")),
            "{finding}"
        );
    }
}

#[test]
fn a_simulator_in_the_engine_is_found() {
    let fixture = Fixture::build();
    fixture.depend("engine/kv", "madsim");
    let findings = fixture.findings();
    let paths: Vec<&Path> = findings.iter().map(|f| f.file.as_path()).collect();
    assert_eq!(paths, [Path::new("engine/kv/Cargo.toml")], "{findings:#?}");
    assert_eq!(
        findings[0].instead,
        "only sim may use madsim directly: depend on sim instead"
    );
}

#[test]
fn transitive_simulator_dependency_is_reported() {
    let fixture = Fixture::build();
    fixture.depend("engine/host", "wrapper");
    let finding = fixture.finding();
    assert!(
        finding.contains(
            "holdfast-host has madsim in its dependency tree: holdfast-host -> wrapper -> madsim"
        ),
        "{finding}"
    );
    assert!(
        finding.starts_with("engine/host/Cargo.toml:10: [layers]"),
        "{finding}"
    );
}

#[test]
fn service_that_could_build_dynamic_sql_is_reported() {
    let fixture = Fixture::build();
    fixture.depend("engine/kv", "rusqlite");
    let finding = fixture.finding();
    assert!(finding.contains("a dependency on rusqlite"), "{finding}");
    for code in [
        "fn f(s: String) -> &'static str { s.leak() }",
        "fn f(s: Box<str>) -> &'static str { Box::leak(s) }",
    ] {
        let fixture = Fixture::build();
        fixture.append("engine/kv/src/lib.rs", &format!("{code}\n"));
        let finding = fixture.finding();
        assert!(
            finding.contains("`leak`; SQL statements must be static"),
            "{finding}"
        );
    }
}

#[test]
fn polars_in_the_worker_is_found() {
    let fixture = Fixture::build();
    fixture.depend("scenarios", "polars");
    assert!(
        fixture
            .finding()
            .contains("holdfast-scenarios has polars in its dependency tree")
    );
}

#[test]
fn a_crate_without_a_known_layer_is_found() {
    let fixture = Fixture::build();
    fixture.package("engine/attic", "holdfast-attic", &[]);
    let manifest = fs::read_to_string(fixture.root().join("Cargo.toml")).unwrap();
    fixture.write(
        "Cargo.toml",
        &manifest.replace("members = [", "members = [\"engine/attic\", "),
    );
    let finding = fixture.finding();
    assert!(
        finding.contains("holdfast-attic declares no known layer"),
        "{finding}"
    );
}

#[test]
fn conventions_are_enforced() {
    let fixture = Fixture::build();
    fixture.write("notes.txt", "");
    assert!(
        fixture
            .finding()
            .starts_with("notes.txt:1: [top-level] unexpected top-level entry")
    );

    let fixture = Fixture::build();
    fs::remove_file(fixture.root().join("LICENSE")).unwrap();
    assert!(
        fixture
            .finding()
            .starts_with("LICENSE:1: [top-level] missing top-level entry")
    );

    let fixture = Fixture::build();
    fixture.write("sim/src/long.rs", &"//\n".repeat(800));
    assert_eq!(fixture.findings(), []);
    fixture.write("sim/src/long.rs", &"//\n".repeat(801));
    assert!(
        fixture
            .finding()
            .starts_with("sim/src/long.rs:801: [file-length] 801 lines")
    );

    let fixture = Fixture::build();
    fixture.append(
        "sim/Cargo.toml",
        "[dev-dependencies]\nwrapper = { path = \"../../others/wrapper\" }\n",
    );
    assert!(fixture.finding().starts_with(
        "sim/Cargo.toml:13: [manifest] the version of wrapper is not inherited from the workspace"
    ));
}

#[test]
fn this_workspace_follows_the_layer_and_source_rules() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
    let mut found = xtask::lint::layers::check(root).unwrap();
    found.extend(xtask::lint::source::check(root).unwrap());
    let lines: Vec<String> = found.iter().map(Finding::to_string).collect();
    assert!(lines.is_empty(), "{lines:#?}");
}

#[test]
fn tests_that_never_run_are_found() {
    let fixture = Fixture::build();
    fixture.write("sim/src/plan/draw.rs", "\n#[test]\nfn works() {}\n");
    let never = "sim/src/plan/draw.rs:2: [tests] this test never runs";
    assert!(fixture.finding().starts_with(never));

    fixture.write("sim/src/plan.rs", "pub(crate) mod draw;\n");
    fixture.append("sim/src/lib.rs", "mod plan;\n");
    assert_eq!(fixture.findings(), []);

    fixture.append("sim/Cargo.toml", "[lib]\ntest = false\n");
    assert!(fixture.finding().starts_with(never));
}

#[test]
fn doc_examples_that_never_run_are_found() {
    let fixture = Fixture::build();
    fixture.append("sim/Cargo.toml", "[lib]\ndoctest = false\n");
    fixture.append("sim/src/lib.rs", "//! ```text\n//! a\n//! ```\n");
    assert_eq!(fixture.findings(), []);

    fixture.append("sim/src/lib.rs", "//! ```\n//! run();\n//! ```\n");
    assert!(fixture.finding().contains("its doc examples never run"));
}

#[test]
fn a_second_integration_test_binary_is_found() {
    let fixture = Fixture::build();
    fixture.write("sim/tests/first.rs", "");
    fixture.write("sim/tests/second/main.rs", "");
    assert!(fixture.finding().contains("more than one integration test"));
}

#[test]
fn a_feature_that_only_some_builds_enable_is_found() {
    let fixture = Fixture::build();
    let plain = "polars = { workspace = true }";
    let lazy = "polars = { workspace = true, features = [\"lazy\"] }";
    let workspace = fs::read_to_string(fixture.root().join("Cargo.toml")).unwrap();
    fixture.write(
        "Cargo.toml",
        &workspace.replace("members = [", "members = [\"xtask/features\", "),
    );
    fixture.append("../others/polars/Cargo.toml", "[features]\nlazy = []\n");
    fixture.append(
        "reports/Cargo.toml",
        &format!("[dev-dependencies]\n{lazy}\n"),
    );

    fixture.package("xtask/features", "holdfast-features", &[plain]);
    assert!(fixture.finding().contains("[features] polars v0.1.0"));
    fixture.package("xtask/features", "holdfast-features", &[lazy]);
    assert_eq!(fixture.findings(), []);
}

#[test]
fn notices_cover_exactly_the_linked_crates() {
    let fixture = Fixture::build();
    let notices = || xtask::dist::notices(&fixture.root(), "holdfast-scenarios");
    assert_eq!(
        notices().unwrap_err().to_string(),
        "madsim v0.1.0 has no licence"
    );

    fixture.write("../others/madsim/LICENSE-MIT", "its own terms");
    fixture.write("../others/madsim/vendor/COPYING", "bundled terms");
    fixture.write("../others/polars/LICENSE", "polars is not linked");
    let text = notices().unwrap();
    assert!(text.contains("madsim v0.1.0\n\nits own terms\n"), "{text}");
    assert!(text.contains("madsim v0.1.0\n\nbundled terms\n"), "{text}");
    assert!(
        !text.contains("polars") && !text.contains("holdfast"),
        "{text}"
    );
}
