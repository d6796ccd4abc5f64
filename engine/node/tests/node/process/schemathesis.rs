//! Schemathesis reads the OpenAPI document, calls all operations in it, and checks the answers against it.

use crate::process::engine::Engine;
use holdfast_fixtures::skip;
use std::process::Command;

/// The checks on every answer.
const CHECKS: &str = "not_a_server_error,status_code_conformance,content_type_conformance,response_headers_conformance,\
                      response_schema_conformance";
/// Paths that are not called: streams do not end, a lock waits for its holder, and the node would connect to the made-up addresses
/// of members.
const LEFT_OUT: &str = "/(watch|events|members|kv/lock)";
/// A request for a version of a flag set that does not exist yet gets a 503 by design.
const CONFIG: &str = "[parameters]\nat_least = 1\n";

#[test]
fn api_passes_schemathesis_checks_against_its_openapi_document() {
    if holdfast_fixtures::left_out() {
        return;
    }
    let Some(program) = std::env::var_os("HOLDFAST_SCHEMATHESIS") else {
        return skip("the test with schemathesis: HOLDFAST_SCHEMATHESIS does not name it");
    };
    let directory = tempfile::tempdir().expect("a folder");
    // No site that it makes up is crawled, and no such webhook is called.
    let own = ["--listen", "127.0.0.1:0", "--peer-listen", "127.0.0.1:0"];
    let data = directory.path().join("data");
    let engine = Engine::start_with(
        &data,
        &[
            &own[..],
            &[
                "--set",
                "links.enabled=false",
                "--set",
                "invoices.enabled=false",
                "--set",
                "payouts.enabled=false",
                "--set",
                "ledger.enabled=true",
            ],
        ]
        .concat(),
    );
    engine.kv_out(&["list", "--timeout", "60s"]);
    std::fs::write(directory.path().join("schemathesis.toml"), CONFIG).expect("a file");
    let mut command = Command::new(program);
    command
        .args(["run", "--phases", "fuzzing", "--max-examples", "20"])
        .args([
            "--seed",
            "1",
            "--suppress-health-check",
            "all",
            "--no-color",
        ])
        .args(["--checks", CHECKS, "--exclude-path-regex", LEFT_OUT])
        .arg(format!("http://{}/openapi.json", engine.address))
        .current_dir(directory.path());
    let output = command.output().expect("it runs");
    let stdout = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{stdout}");
    assert!(stdout.contains("Tested: "), "{stdout}");
}
