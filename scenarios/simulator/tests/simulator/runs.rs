use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};
use tempfile::TempDir;

pub fn examples() -> Vec<PathBuf> {
    let entries = fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../examples")).unwrap();
    let mut paths = Vec::from_iter(entries.map(|entry| entry.unwrap().path()));
    paths.sort();
    paths
}

/// Returns the exit code and the output.
pub fn run(directory: &TempDir, file: &Path, options: &[&str]) -> (i32, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_holdfast-sim"));
    command.current_dir(directory).arg(file).args(options);
    let output = command.output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    (output.status.code().unwrap(), text)
}

pub fn run_text(text: &str, options: &[&str]) -> (TempDir, i32, String) {
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("a.toml"), text).unwrap();
    let (code, output) = run(&directory, Path::new("a.toml"), options);
    (directory, code, output)
}

#[test]
fn the_examples_pass() {
    let directory = tempfile::tempdir().unwrap();
    let has_reporter = Path::new(env!("CARGO_BIN_EXE_holdfast-sim"))
        .with_file_name("holdfast-what-if")
        .exists();
    // `--all` runs as many seeds as each file specifies.
    let seeds: &[&str] = if holdfast_fixtures::left_out() {
        &["--seeds", "2"]
    } else {
        &[]
    };
    assert_eq!(examples().len(), 10);
    for example in examples() {
        if !has_reporter && fs::read_to_string(&example).unwrap().contains("[sweep]") {
            return holdfast_fixtures::skip("sweeps: `holdfast-what-if` has not been built");
        }
        let (code, output) = run(&directory, &example, seeds);
        assert_eq!(code, 0, "{output}");
    }

    let page = fs::read_to_string(
        directory
            .path()
            .join("reports/runs/three-or-five/what-if.html"),
    );
    assert!(page.unwrap().contains(">power cut<"));
}

#[test]
fn a_failure_is_shrunk_and_its_file_fails_in_the_same_way() {
    let text = "duration = '10s'\n[[workload]]\nkind = 'kv'\nclients = 1\n[random]\nfaults = ['power_cut']\n\
                [expect]\nwrites_resume_within = '700ms'";
    let (directory, code, output) = run_text(text, &["--seeds", "3"]);
    assert_eq!(code, 1, "{output}");

    let saved = Path::new("reports/runs/a/a-failure.toml");
    let text = fs::read_to_string(directory.path().join(saved)).unwrap();
    assert!(
        (1..=2).contains(&text.matches("[[fault]]").count()),
        "{text}"
    );
    let (code, again) = run(&directory, saved, &[]);
    let story = |output: &str| {
        Vec::from_iter(
            output
                .lines()
                .filter(|line| line.contains("violated"))
                .map(str::to_owned),
        )
    };
    assert_eq!((code, story(&again)), (1, story(&output)), "{again}");
    assert_eq!(story(&output).len(), 1, "{output}");
}

#[test]
fn each_expectation_can_fail() {
    let put = "[[request]]\nput = '/v1/kv/keys/a'\nbody = 'x'\nwithin = '5s'\n[[request]]\nget = '/v1/kv/keys/a'";
    let kv = "[[workload]]\nkind = 'kv'\n[[fault]]\nat = '3s'\nkill = 1\n[expect]";
    for (setup, expectation, message) in [
        (
            put,
            "status = 404",
            "request 2: expected status 404, but GET /v1/kv/keys/a at node 1 -> 200",
        ),
        (
            put,
            "status = 'unavailable'",
            "expected a timeout or server error",
        ),
        (put, "contains = ['key', 'zebra']", "contains \"zebra\""),
        (put, "json = { value = 'y' }", "includes {\"value\":\"y\"}"),
        (kv, "availability = 0.9", "availability: 0."),
        (kv, "p99_latency = '100us'", "the 99th percentile is"),
        (
            kv,
            "writes_resume_within = '1s'",
            "no write was acknowledged for 2.",
        ),
    ] {
        let text = format!("nodes = 1\nduration = '5s'\nseed = 0\n{setup}\n{expectation}");
        let (_, code, output) = run_text(&text, &[]);
        assert!(
            code == 1 && output.contains(message),
            "{expectation}: {output}"
        );
    }
}

#[test]
fn a_link_adds_its_latency_in_both_directions() {
    let text = "nodes = 1\nduration = '3s'\n[regions]\nhere = []\nthere = [1]\n[[link]]\nbetween = ['here', 'there']\n\
                latency = '50ms'\n[[workload]]\nkind = 'kv'\nregion = 'here'";
    let (_, code, output) = run_text(text, &["--seeds", "2"]);
    let median = output
        .split("latency ")
        .nth(1)
        .and_then(|rest| rest.split(' ').next());
    let median: f64 = median.and_then(|text| text.parse().ok()).expect(&output);
    assert!(code == 0 && (100.0..104.0).contains(&median), "{output}");
}

#[test]
fn an_invalid_sweep_is_rejected_before_anything_runs() {
    let text = "[[workload]]\nkind = 'kv'\n[[fault]]\nat = '1s'\nkill = 5\n[sweep]\nnodes = [5, 3]";
    let (_, code, output) = run_text(&format!("nodes = 5\n{text}"), &[]);
    assert_eq!(
        (code, output.trim()),
        (
            2,
            "error: a.toml:7: with nodes = 3: node 5 not found: the nodes are 1 to 3"
        )
    );
}
