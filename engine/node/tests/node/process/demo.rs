//! `engine demo`, and the shop's audit.
#![cfg(all(feature = "columns", feature = "search"))]

use crate::process::engine::{ENGINE, Engine};
use holdfast_demo::{Fault, Settings, Shop, serve_site};
use holdfast_fixtures::free_ports;
use holdfast_host::tokio_host;
use std::{
    assert_matches,
    io::{BufRead, BufReader},
    net::{TcpListener, TcpStream},
    os::unix::fs::PermissionsExt,
    path::Path,
    process::{Command, Stdio},
    time::Duration,
};

pub fn demo(port: u16, temporary: &Path) -> Command {
    let mut command = Command::new(ENGINE);
    command.args(["demo", "--port", &port.to_string()]);
    command.env("TMPDIR", temporary).stdin(Stdio::null());
    command
}

/// Runs lines of a shell in which `engine` is the binary.
fn shell(script: &str, directory: &Path) -> String {
    let script = format!("engine() {{ {ENGINE} \"$@\"; }}\n{script}");
    let mut bash = Command::new("bash");
    let output = bash
        .args(["-e", "-c", &script])
        .current_dir(directory)
        .output();
    let output = output.expect("there is bash");
    assert!(output.status.success(), "{script}\n{output:?}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

#[test]
fn demo_prints_working_commands_and_cleans_up() {
    let [temporary, own] = [(); 2].map(|()| tempfile::tempdir().expect("a folder"));
    let port = free_ports(7)[0];
    let browser = own.path().join("browser");
    std::fs::write(&browser, "#!/bin/sh\necho \"$1\" > \"$0.url\"\n").expect("written");
    std::fs::set_permissions(&browser, PermissionsExt::from_mode(0o755)).expect("set");
    let mut command = demo(port, temporary.path());
    // This would keep a node from starting.
    command.env("HOLDFAST_AUTH__MODE", "none-of-them");
    let child = command
        .env("BROWSER", &browser)
        .stdout(Stdio::piped())
        .spawn();
    let mut child = child.expect("it starts");
    let lines = BufReader::new(child.stdout.take().expect("piped")).lines();
    let lines = lines.map(|line| line.expect("text"));
    let lines = Vec::from_iter(lines.take_while(|line| !line.starts_with("Ctrl-C")));
    // The demo and its nodes end with the test, also if it fails.
    let demo = Stopped(child);

    // The page shows the same story, but for times, ports and the node that leads.
    let page = include_str!("../../../demo/README.md");
    let transcript = lines.join("\n");
    for topic in [
        "models ",
        "invoices ",
        "payouts ",
        "ledger ",
        "sql ",
        "checked ",
    ] {
        let written = page
            .lines()
            .find_map(|line| line.split_once(&format!(" s  {topic}")));
        let (_, written) = written.expect("the page has it");
        assert!(transcript.contains(written), "{written} in {transcript}");
    }
    assert!(transcript.contains("the leader, is killed"), "{transcript}");

    let is_command = |line: &&String| line.starts_with("  engine") || line.starts_with("  export");
    let invited = Vec::from_iter(lines.iter().filter(is_command).map(String::as_str));
    let written = page.split("```").find_map(|block| block.strip_prefix("sh"));
    let script = format!(
        "{}\n{}",
        invited.join("\n"),
        written.expect("it has commands")
    );
    let results = shell(&script, own.path());
    for expected in [
        "Clip-on reading *lamp*",
        "income:sales:EUR",
        "The packer has seen",
        "lava-lamp",
    ] {
        assert!(results.contains(expected), "{expected} in {results}");
    }
    // Both verbs work in every service, and a contradiction fails also if nobody reads of it.
    let endpoint = format!("export HOLDFAST_ENDPOINT=127.0.0.1:{port}");
    let script = "engine invoices get order-6; engine payouts show order-6
        engine ledger open assets:cash:EUR
        engine ledger book odd --debit assets:cash:EUR=5 --credit income:sales:EUR=5 2>&1 || true
        engine ledger reverse invoice:order-6:1
        engine invoices prove order-6 2>&1 | true; echo \"code ${PIPESTATUS[0]}\"";
    let results = shell(&format!("{endpoint}\n{script}"), own.path());
    assert!(
        results.contains("`assets:cash:EUR` is in ledger 1, `income:sales:EUR` is in ledger 978"),
        "{results}"
    );
    assert!(results.ends_with("code 1\n"), "{results}");
    let opened = std::fs::read_to_string(browser.with_extension("url"));
    assert_eq!(
        opened.expect("a browser ran"),
        format!("http://127.0.0.1:{port}/\n")
    );

    drop(demo);
    assert!((port..port + 7).all(|port| TcpStream::connect(("127.0.0.1", port)).is_err()));
    assert_eq!(temporary.path().read_dir().expect("a folder").count(), 0);
}

/// A process that gets SIGTERM when this is dropped.
pub struct Stopped(pub std::process::Child);

impl Drop for Stopped {
    fn drop(&mut self) {
        let _ = Command::new("sh")
            .args(["-c", &format!("kill {}", self.0.id())])
            .status();
        let _ = self.0.wait();
    }
}

#[test]
fn error_identifies_the_port_in_use() {
    let temporary = tempfile::tempdir().expect("a folder");
    let first = free_ports(7)[0];
    for port in [first + 1, first + 6] {
        let _occupied = TcpListener::bind(("127.0.0.1", port)).expect("it is free");
        let output = demo(first, temporary.path()).output().expect("it runs");
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(2), "{stderr}");
        assert!(
            stderr.contains(&format!("port {port}")) && stderr.contains("--port"),
            "{stderr}"
        );
    }
}

#[test]
fn audit_detects_a_duplicate_sale() {
    let directory = tempfile::tempdir().expect("a folder");
    let engine = Engine::start_with(directory.path(), &["--set", "ledger.enabled=true"]);
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let host = tokio_host::host(directory.path().to_owned(), runtime.handle().clone());
    runtime.block_on(Box::pin(async {
        let listener = host.network.listen(([127, 0, 0, 1], 0).into()).await;
        let site = serve_site(&host, listener.expect("a port"));
        let settings = Settings {
            endpoints: vec![engine.address.clone()],
            site: format!("http://{}", site.address()),
            currency: "EUR",
            timeout: Duration::from_secs(60),
        };
        let shop = Shop::new(&host, settings);
        shop.open().await.expect("it opens");
        for _ in 0..10 {
            shop.visit().await.expect("a visit");
        }
        shop.audit().await.expect("all agree");
        let twice = "INSERT INTO sales SELECT * FROM sales LIMIT 1";
        shell(
            &format!("engine sql --endpoint {} '{twice}'", engine.address),
            directory.path(),
        );
        let fault = shop.audit().await;
        assert_matches!(&fault, Err(Fault::Wrong(words)) if words.contains("sales"));
    }));
}
