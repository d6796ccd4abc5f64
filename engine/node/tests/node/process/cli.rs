//! Tests of shell completions and exit codes across services.

use crate::process::{
    engine::{ENGINE, run, succeed},
    telemetry::start,
};
use std::process::Command;

#[test]
fn completions_include_the_commands_of_operations() {
    let script = succeed(Command::new(ENGINE).args(["completions", "bash"]));
    let complete = "COMP_WORDS=(engine keys rev); COMP_CWORD=2; _engine engine rev keys; echo \"${COMPREPLY[*]}\"";
    let directory = tempfile::tempdir().expect("a directory");
    let file = directory.path().join("complete.sh");
    std::fs::write(&file, script + complete).expect("written");
    assert_eq!(succeed(Command::new("bash").arg(file)), "revoke\n");
    assert_eq!(run(&["completions", "sh"]).0, Some(2));
}

#[test]
fn exit_codes_follow_the_manual() {
    let directory = tempfile::tempdir().expect("a directory");
    let engine = start(&directory, &[]);
    let code = |command: &str, endpoint: &str| {
        let options = ["--endpoint", endpoint, "--timeout", "60s"];
        run(&Vec::from_iter(command.split(' ').chain(options))).0
    };

    let reads = [
        "kv get",
        "documents get",
        "invoices show",
        "payouts get",
        "crawl show",
        "models show",
    ];
    for read in reads {
        assert_eq!(
            code(&format!("{read} missing"), &engine.address),
            Some(1),
            "{read}"
        );
        assert_eq!(
            code(read, &engine.address),
            Some(2),
            "{read} without its argument"
        );
    }
    // Code 2 is what released versions of those commands return.
    let imports = [
        ("bank import", 1),
        ("payouts import", 1),
        ("models add name", 1),
        ("kv import", 2),
        ("flags apply", 2),
    ];
    for (import, expected) in imports {
        assert_eq!(
            code(&format!("{import} missing.json"), &engine.address),
            Some(expected),
            "{import}"
        );
    }
}
