//! The ledger as TigerBeetle's clients and bookkeepers use it.
#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "clients from outside run in processes of their own"
)]

mod bookkeeping;
mod client_retries;
mod files;
mod future_backup;
mod periods;
mod reset_time;
mod rest;
mod text;

use holdfast_fixtures::{Engine, free_ports, public, skip};
use holdfast_host::{Host, tokio_host};
use holdfast_ledger::{Account, Transfer, TransferStatus};
use holdfast_ledger_service::Client;
use std::{
    io::{BufRead, BufReader},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    time::Duration,
};

/// Starts nodes that keep a ledger. Returns them with the ports for its clients.
fn nodes<const N: usize>(test: &str) -> Option<(Vec<Engine>, [String; N])> {
    let ports: [u16; N] = std::array::from_fn(|_| free_ports(1)[0]);
    let listen = |index: usize| {
        vec![
            "--set".into(),
            format!("ledger.listen=127.0.0.1:{}", ports[index]),
        ]
    };
    let nodes = Engine::cluster_with(test, N, listen)?;
    Some((nodes, ports.map(|port| port.to_string())))
}

/// Starts TigerBeetle's client for Python. It makes so many batches of transfers.
fn client(batches: u32, ports: &[String]) -> Option<Child> {
    if holdfast_fixtures::left_out() {
        return None;
    }
    let Some(home) = std::env::var_os("HOLDFAST_TIGERBEETLE").map(PathBuf::from) else {
        skip("ledger: HOLDFAST_TIGERBEETLE does not name TigerBeetle's client for Python");
        return None;
    };
    let mut command = Command::new(home.join("bin/python3"));
    command.arg(concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/tests/ledger/client.py"
    ));
    command.arg(batches.to_string()).args(ports);
    Some(command.stdout(Stdio::piped()).spawn().expect("it starts"))
}

/// Reads what a client prints, and calls `on_progress` after every line, until the client ends well.
fn follow(mut client: Child, mut on_progress: impl FnMut(usize)) -> String {
    let lines = BufReader::new(client.stdout.take().expect("a pipe")).lines();
    let mut last = String::new();
    for (number, line) in lines.enumerate() {
        last = line.expect("a text");
        on_progress(number);
    }
    assert!(client.wait().expect("it ends").success());
    last
}

#[test]
fn tigerbeetle_client_survives_a_restart_of_each_node() {
    let Some((mut nodes, ports)) = nodes::<3>("ledger-cluster") else {
        return;
    };
    let Some(client) = client(90, &ports) else {
        return;
    };
    let total = follow(client, |line| {
        if line % 30 == 15 {
            nodes[line / 30].restart();
        }
    });
    assert_eq!(total, "9000");
}

/// An operator goes on to the next member as soon as the last one says that it is ready.
#[test]
fn ledger_survives_rolling_data_loss_on_all_members() {
    let enabled = |_| vec!["--set".into(), "ledger.enabled=true".into()];
    let Some(mut nodes) = Engine::cluster_with("ledger-lost-data", 3, enabled) else {
        return;
    };
    for account in ["assets:bank", "income:sales"] {
        nodes[0].out(&["ledger", "open", account]);
    }
    for (index, sale) in ["one", "two", "three"].into_iter().enumerate() {
        let sides = ["--debit", "assets:bank=100", "--credit", "income:sales=100"];
        nodes[2].out(&[&["ledger", "book", sale], &sides[..]].concat());
        nodes[index].restart_empty();
    }
    for node in &nodes {
        let bank = node.out(&["ledger", "account", "assets:bank", "--json"]);
        assert!(bank.contains("300"), "{bank}");
    }
}

/// The client brings the tests that its authors run against their own server.
#[test]
fn tigerbeetle_node_js_client_test_suite_passes() {
    if holdfast_fixtures::left_out() {
        return;
    }
    let Some(home) = std::env::var_os("HOLDFAST_TIGERBEETLE_NODE").map(PathBuf::from) else {
        return skip(
            "ledger: HOLDFAST_TIGERBEETLE_NODE does not name TigerBeetle's client for Node.js",
        );
    };
    let Some((_nodes, [port])) = nodes("ledger-node-js") else {
        return;
    };
    let mut tests = Command::new("node");
    tests.arg(home.join("node_modules/tigerbeetle-node/dist/test.js"));
    let output = tests.env("TB_ADDRESS", port).output().expect("it runs");
    let stdout = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{output:?}");
    assert!(stdout.matches(": PASSED").count() > 20, "{stdout}");
}

/// The recorded answers are those of TigerBeetle's own server.
#[test]
fn replayed_sessions_match_recorded_tigerbeetle_responses() {
    if holdfast_fixtures::left_out() {
        return;
    }
    let Some(sessions) = public("ledger-sessions") else {
        return;
    };
    let Some((_nodes, [port])) = nodes("ledger-sessions") else {
        return;
    };
    let files = std::fs::read_dir(&sessions).expect("a folder");
    let files = files.map(|file| file.expect("an entry").path());
    let files: Vec<PathBuf> = files
        .filter(|file| file.extension().is_some_and(|kind| kind == "jsonl"))
        .collect();
    for (number, file) in files.iter().enumerate() {
        let mut replay = Command::new("python3");
        replay
            .arg(sessions.join("replay.py"))
            .args(["--port", &port]);
        replay.args(["--shift", &number.to_string()]).arg(file);
        let output = replay.output().expect("it runs");
        assert!(output.status.success(), "{file:?}: {output:?}");
    }
}

#[test]
fn cli_opens_accounts_and_creates_idempotent_transfers() {
    let settings = |_| vec!["--set".into(), "ledger.enabled=true".into()];
    let Some(nodes) = Engine::cluster_with("ledger-http", 1, settings) else {
        return;
    };
    let ledger = |arguments: &[&str]| nodes[0].out(&[&["ledger"], arguments].concat());
    ledger(&["open", "1"]);
    ledger(&["open", "2", "--rule", "no-overdraft"]);
    let sale = ["--debit", "1", "--credit", "2", "--amount", "500"];
    ledger(&[&["transfer", "10"], &sale[..]].concat());
    // Sent again, it has no second effect.
    ledger(&[&["transfer", "10"], &sale[..]].concat());
    let refund = ["--debit", "2", "--credit", "1", "--amount"];
    let (code, words) =
        nodes[0].run_failing(&[&["ledger", "transfer", "11"], &refund[..], &["501"]].concat());
    assert_eq!(code, Some(1), "{words}");
    assert!(words.contains("beyond its limit"), "{words}");
    ledger(
        &[
            &["transfer", "12", "--kind", "pending"],
            &refund[..],
            &["200"],
        ]
        .concat(),
    );
    ledger(&[
        "transfer",
        "13",
        "--kind",
        "post",
        "--pending",
        "12",
        "--amount",
        "150",
    ]);
    assert_eq!(ledger(&["accounts"]), "1\t-350\t1\n2\t350\t1\n");
    let statement = ledger(&["statement", "2"]);
    let last = statement.lines().last().unwrap_or_default();
    assert!(last.ends_with("13\t1\t-150\t350\tposted"), "{statement}");
    let before = ledger(&["account", "2", "--at", "2020-01-01", "--json"]);
    let before: serde_json::Value = serde_json::from_str(&before).expect("JSON");
    assert_eq!(before["balance"], "0");
    let both = r#"[{"id": 20, "debit_account_id": 1, "credit_account_id": 2, "amount": 1},
                   {"id": 21, "debit_account_id": 2, "credit_account_id": 1, "amount": 9000}]"#;
    let (code, words) = nodes[0].run_failing(&["ledger", "transfers", "--all-or-none", both]);
    assert_eq!(code, Some(1), "{words}");
    assert!(
        words.contains(
            "none of the 2 transfers was created: 21 was refused: the balance of `2` would be beyond its limit"
        ),
        "{words}"
    );
    let fee = both
        .replace("9000", "1")
        .replace("20,", "22,")
        .replace("21,", "23,");
    for _ in 0..2 {
        // The second time, both exist.
        ledger(&["transfers", "--all-or-none", &fee]);
    }
    let (code, words) =
        nodes[0].run_failing(&["ledger", "transfer", "30", "--debit", "1", "--credit", "2"]);
    assert_eq!(code, Some(1), "{words}");
    assert!(words.contains("`--amount`"), "{words}");
    assert_eq!(ledger(&["accounts"]), "1\t-350\t1\n2\t350\t1\n");
}

/// Nodes of which the last one has a corrupt file.
struct CorruptCluster {
    nodes: Vec<Engine>,
    /// Their ports for clients of the ledger.
    ports: Vec<u16>,
    file: PathBuf,
    /// The file's content before.
    original: Vec<u8>,
}

/// Stores more transfers than a part of the history has, and then corrupts the largest file of the last of some nodes.
fn corrupt_cluster(test: &str, nodes: usize) -> Option<CorruptCluster> {
    let ports = free_ports(nodes);
    // Small, so that the history is on the disk for good.
    let settings = |index: usize| {
        let listen = format!("ledger.listen=127.0.0.1:{}", ports[index]);
        ["--set", &listen, "--set", "raft.snapshot_bytes=1MiB"]
            .map(str::to_owned)
            .to_vec()
    };
    let nodes = Engine::cluster_with(test, nodes, settings)?;
    run(async |host| {
        let mut first = client_of(&host, ports[0], 1).await;
        let account = |id| Account {
            id,
            ledger: 1,
            code: 1,
            ..Account::default()
        };
        first
            .create_accounts(&[account(1), account(2)])
            .await
            .expect("it is served");
        for batch in ids().chunks(8_189) {
            let transfer = |id: &u128| Transfer {
                id: *id,
                debit_account_id: 1,
                credit_account_id: 2,
                amount: 1,
                ledger: 1,
                code: 1,
                ..Transfer::default()
            };
            let batch: Vec<_> = batch.iter().map(transfer).collect();
            let results = first.create_transfers(&batch).await.expect("it is served");
            assert!(
                results
                    .iter()
                    .all(|result| result.status == TransferStatus::Created)
            );
        }

        // A lagging node's largest file is an old snapshot, which is deleted unread. Queries go through the log, so these make
        // the last node catch up and replace that snapshot.
        let mut last = client_of(&host, ports[ports.len() - 1], 99).await;
        let absent: Vec<u128> = (1_000_000..1_008_189).collect();
        for _ in 0..18 {
            last.lookup_transfers(&absent).await.expect("it is served");
        }
    });
    let directory = nodes.last()?.data_dir().join("groups/ledger/books");
    let (file, original) = largest(&directory);
    let mut corrupted = original.clone();
    corrupted
        .iter_mut()
        .skip(100)
        .step_by(32_772)
        .for_each(|byte| *byte ^= 1);
    std::fs::write(&file, corrupted).expect("written");
    Some(CorruptCluster {
        nodes,
        ports,
        file,
        original,
    })
}

/// The ids of more transfers than a part of the history has.
fn ids() -> Vec<u128> {
    (1..=9 * 8_189).collect()
}

fn run(test: impl AsyncFnOnce(Host)) {
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let host = tokio_host::host(PathBuf::from("."), runtime.handle().clone());
    runtime.block_on(test(host));
}

async fn client_of(host: &Host, port: u16, id: u128) -> Client {
    let nodes = vec![("127.0.0.1".to_owned(), port)];
    let client = Client::register(host, nodes, 0, Duration::from_secs(20), id).await;
    client.expect("it is registered")
}

#[test]
fn corrupt_file_is_repaired_from_another_member() {
    let Some(cluster) = corrupt_cluster("ledger-damage", 3) else {
        return;
    };
    run(async |host| {
        let mut third = client_of(&host, cluster.ports[2], 2).await;
        while std::fs::read(&cluster.file).ok().as_ref() != Some(&cluster.original) {
            for some in ids().chunks(8_189) {
                let found = third.lookup_transfers(some).await.expect("it is served");
                assert_eq!(found.len(), some.len());
            }
        }
    });
}

#[test]
fn a_single_node_continues_without_a_ledger_that_cannot_be_repaired() {
    let Some(mut cluster) = corrupt_cluster("ledger-lost", 1) else {
        return;
    };
    let node = &mut cluster.nodes[0];
    node.out(&["kv", "put", "a", "1"]);
    // Each start finds the corruption sooner or later, and the node must keep running.
    for start in 1..3 {
        node.restart();
        node.out(&["kv", "get", "a", "--timeout", "60s"]);
        let failed = ids().into_iter().step_by(4_000).find(|id| {
            let found = node.run(&["ledger", "get", &id.to_string(), "--timeout", "1s"]);
            !found.status.success()
        });
        assert!(failed.is_some(), "start {start}: the corrupt block is read");
    }
    let (_, message) = node.run_failing(&["ledger", "get", "1"]);
    assert!(message.contains("corrupt"), "{message}");
    assert_eq!(node.out(&["kv", "get", "a"]), "1");
    assert!(
        node.out(&["status"])
            .contains("Replace this file with an intact copy")
    );
    std::fs::write(&cluster.file, &cluster.original).expect("written");
    node.restart();
    node.out(&["ledger", "get", "1", "--timeout", "60s"]);
    assert!(
        !node.out(&["status"]).contains("intact copy"),
        "it is mended"
    );
}

/// The largest segment in a directory, as soon as there is one with a part of the history.
fn largest(directory: &Path) -> (PathBuf, Vec<u8>) {
    loop {
        let files = std::fs::read_dir(directory).expect("a folder");
        let files = files.map(|file| file.expect("an entry").path());
        let segments = files.filter(|file| file.to_string_lossy().contains("/segment-"));
        let read = segments.filter_map(|file| Some((file.clone(), std::fs::read(file).ok()?)));
        match read.max_by_key(|(_, bytes)| bytes.len()) {
            Some(found) if found.1.len() > 1 << 20 => return found,
            _ => std::thread::sleep(Duration::from_millis(100)),
        }
    }
}
