//! Backups of running nodes, and clusters that are made of them.

use crate::process::engine::{ANY_PORTS, ENGINE, Engine, run, succeed, wait_for, within};
use holdfast_fixtures::{free_ports, skip};
use std::{
    fs,
    os::unix::fs::{MetadataExt, PermissionsExt, chown},
    path::Path,
    process::Command,
};

pub const SERVICES: [&str; 4] = [
    "--set",
    "ledger.enabled=true",
    "--set",
    "blobs.enabled=true",
];

/// Reads something from each service.
pub fn query_services(node: &Engine) -> Vec<String> {
    let questions: [&[&str]; 6] = [
        &["kv", "export"],
        &["kv", "get", "a", "--revision", "2"],
        &["documents", "get", "notes"],
        &["ledger", "statement", "2"],
        &["search", "query", "books", "river", "--json"],
        &["sql", "SELECT title FROM books ORDER BY title"],
    ];
    let mut outputs = questions.map(|question| node.out(question)).to_vec();
    // The answer of a search also says how long it took.
    outputs[4] = outputs[4].matches("The long river").count().to_string();
    outputs
}

pub fn fill(node: &Engine, directory: &tempfile::TempDir) {
    let books = within(directory, "books.csv");
    fs::write(&books, "title,year\nThe long river,2001\nHills,1999\n").expect("written");
    let commands: [&[&str]; 8] = [
        &["kv", "put", "a", "first"],
        &["kv", "put", "a", "second"],
        &[
            "documents",
            "edit",
            "notes",
            r#"{"write": {"text": "Hello"}}"#,
        ],
        &["ledger", "open", "1"],
        &["ledger", "open", "2"],
        &[
            "ledger", "transfer", "10", "--debit", "1", "--credit", "2", "--amount", "500",
        ],
        &["search", "index", "books", &books],
        &["columns", "import", &books],
    ];
    for command in commands {
        node.out(command);
    }
}

#[test]
fn all_services_are_restored_into_a_new_cluster_that_can_add_members() {
    let directory = tempfile::tempdir().expect("a folder");
    let file = within(&directory, "all.backup");
    let data = within(&directory, "restored");
    // A blob is a file that is named by its SHA-256.
    let blob = "blobs/2cf24dba5fb0a30e26e83b2ac5b9e29e1b161e5c1fa7425e73043362938b9824";
    let old = directory.path().join("old");
    fs::create_dir_all(old.join("blobs")).expect("made");
    fs::write(old.join(blob), "hello").expect("written");
    let node = Engine::start_with(&old, &[ANY_PORTS, SERVICES].concat());
    fill(&node, &directory);
    let before = query_services(&node);
    assert!(
        before[3].contains("500") && before[4] != "0" && before[5].contains("Hills"),
        "{before:?}"
    );
    let output = node.out(&["backup", &file, "--blobs"]);
    assert!(
        output.contains("tables, columns, ledger, search, blobs"),
        "{output}"
    );
    assert_eq!(
        fs::metadata(&file).expect("there").permissions().mode() & 0o077,
        0
    );
    node.out(&["kv", "put", "later", "lost"]);
    node.stop();

    succeed(Command::new(ENGINE).args([
        "restore",
        &file,
        "--data",
        &data,
        "--id",
        "5",
        "--cluster-name",
        "copy",
    ]));
    assert_eq!(
        fs::read(Path::new(&data).join(blob)).expect("the blob"),
        b"hello"
    );
    let peers: Vec<String> = free_ports(2)
        .iter()
        .map(|port| format!("127.0.0.1:{port}"))
        .collect();
    let start = |data: &Path, id: &str, own: &str, more: &[&str]| {
        let own = [
            "--id",
            id,
            "--cluster-name",
            "copy",
            "--listen",
            "127.0.0.1:0",
            "--peer-listen",
            own,
        ];
        Engine::start_with(data, &[&own[..], &SERVICES, more].concat())
    };
    let first = start(Path::new(&data), "5", &peers[0], &[]);
    assert_eq!(query_services(&first), before);
    let members = [
        "--peer",
        &format!("5={}", peers[0]),
        "--peer",
        &format!("6={}", peers[1]),
    ];
    let second = start(&directory.path().join("second"), "6", &peers[1], &members);
    first.out(&["cluster", "add", "6", &peers[1]]);
    second.out(&["status", "--ready"]);
    assert_eq!(query_services(&second), before);
    assert!(
        second
            .out(&["cluster", "lead", "6", "--json"])
            .contains(r#""leader":6"#)
    );
    second.out(&[
        "ledger", "transfer", "11", "--debit", "1", "--credit", "2", "--amount", "77",
    ]);
    assert!(first.out(&["ledger", "statement", "2"]).contains("577"));
}

#[test]
fn a_backup_that_cannot_be_used_changes_nothing() {
    let directory = tempfile::tempdir().expect("a folder");
    let file = within(&directory, "file");
    let data = within(&directory, "restored");
    let node = Engine::start(&directory.path().join("old"));
    node.kv_out(&["put", "a", "1"]);
    fs::write(&file, "notes").expect("written");
    let (_, words) = run(&["backup", &file, "--endpoint", &node.address]);
    assert!(
        words.contains("is not a backup") && fs::read(&file).expect("there") == b"notes",
        "{words}"
    );
    fs::remove_file(&file).expect("removed");
    node.out(&["backup", &file, "--stale"]);
    assert!(
        run(&["restore", &file, "--check"])
            .1
            .contains("may lack writes")
    );
    node.out(&["backup", &file]);
    let version = format!("data version {}", holdfast_replica::DATA_VERSION);
    assert!(succeed(Command::new(ENGINE).args(["restore", &file, "--check"])).contains(&version));
    let good = fs::read(&file).expect("there");
    let changed = |at: usize| {
        let mut bytes = good.clone();
        bytes[at] ^= 2;
        bytes
    };
    for (bytes, expected) in [
        (changed(good.len() - 20), "is corrupt at byte"),
        (good[..good.len() - 9].to_vec(), "is truncated"),
        ([&good[..], b"\n"].concat(), "after the end frame"),
        (changed(8), "format 3, which this program does not support"),
        (b"\x1f\x8b\x08".to_vec(), "decompressed first"),
        (Vec::new(), "empty"),
    ] {
        fs::write(&file, bytes).expect("written");
        let (code, words) = run(&["restore", &file, "--data", &data]);
        assert!(
            code == Some(1) && words.contains(expected),
            "{expected}: {words}"
        );
        assert!(
            words.contains("Nothing was changed") && !Path::new(&data).exists(),
            "{words}"
        );
    }
    fs::write(&file, good).expect("written");
    let (code, words) = run(&["restore", &file, "--data", &within(&directory, "old")]);
    assert!(code == Some(1) && words.contains("is not empty"), "{words}");
    assert_eq!(node.kv_out(&["get", "a"]), "1");

    succeed(Command::new(ENGINE).args([
        "restore",
        &file,
        "--data",
        &data,
        "--skip-revisions",
        "1000",
    ]));
    let restored = Engine::start(Path::new(&data));
    assert_eq!(restored.kv_out(&["put", "b", "2"]), "revision 1003\n");
    let both = [
        "status",
        "--ready",
        "--endpoint",
        &node.address,
        "--endpoint",
        &restored.address,
    ];
    wait_for("both clusters to be distinguished", || {
        run(&both).1.contains("different clusters")
    });
    let watched = restored.kv(&["watch", "--from", "7"]);
    assert!(
        String::from_utf8_lossy(&watched.stderr).contains("compacted"),
        "{watched:?}"
    );
}

#[test]
fn a_restore_names_the_cluster_id_and_keeps_the_directory_s_owner() {
    const OWNER: u32 = 4242;
    let directory = tempfile::tempdir().expect("a folder");
    let file = within(&directory, "file");
    let data = within(&directory, "restored");
    let arguments = [&ANY_PORTS[..], &["--set", "cluster.id=77"]].concat();
    let node = Engine::start_with(&directory.path().join("old"), &arguments);
    node.out(&["kv", "put", "a", "1"]);
    node.out(&["backup", &file]);
    fs::create_dir(&data).expect("made");
    let is_root = chown(&data, Some(OWNER), Some(OWNER)).is_ok();
    let output = succeed(Command::new(ENGINE).args(["restore", &file, "--data", &data]));
    assert!(output.contains("--set cluster.id=77"), "{output}");
    let (code, words) = run(&["serve", "--check", "--data", &data]);
    assert!(
        code == Some(2) && words.contains("Start with cluster.id = 77"),
        "{words}"
    );
    if !is_root {
        return skip("the owner of restored files: only root can give a directory away");
    }
    for name in ["identity", "replica", "replica/log"] {
        let found = Path::new(&data).join(name).metadata().expect("there");
        assert_eq!((found.uid(), found.gid()), (OWNER, OWNER), "{name}");
    }
}

#[test]
fn keys_round_trip_through_export_and_import() {
    let directory = tempfile::tempdir().expect("a folder");
    let node = Engine::start(&directory.path().join("data"));
    let file = within(&directory, "keys");
    let import = |bytes: &[u8]| {
        node.kv_out(&["delete", "", "--prefix"]);
        fs::write(&file, bytes).expect("written");
        node.kv(&["import", &file])
    };
    let ours =
        "{\"key\":\"a\",\"value\":\"ä\\n\"}\n{\"key_base64\":\"/w==\",\"value_base64\":\"AP8=\"}\n";
    let wide: Vec<u8> = format!("\u{feff}{ours}")
        .encode_utf16()
        .flat_map(u16::to_le_bytes)
        .collect();
    let line = "{\"key\":\"a\",\"value\":\"1\"}\n";
    for (input, expected) in [
        (ours.as_bytes(), ours),
        (format!("\u{feff}{}", ours.replace("}\n", "}\r\n\r\n")).as_bytes(), ours),
        (&wide, ours),
        (br#"{"key":"a","value":"0"} {"value":1,"key":"a"}"#, line),
        (br#"[{"key":"a","flags":0,"value":"MQ=="}]"#, line),
        (br#"[{"Key":"a","Flags":null,"Value":null}]"#, "{\"key\":\"a\",\"value\":\"\"}\n"),
        (br#"{"header":{"revision":2},"kvs":[{"key":"YQ==","mod_revision":2,"value":"MQ=="}],"count":1}"#, line),
    ] {
        assert!(import(input).status.success());
        assert_eq!(node.kv_out(&["export"]), expected);
    }
    for invalid in [
        r#"{"key":"b"}"#,
        r#"{"key":"","value":""}"#,
        "b=2",
        r#"{"key":"b","value_base64":"*"}"#,
    ] {
        let rejected = import(format!("{line}{invalid}").as_bytes());
        assert!(
            String::from_utf8_lossy(&rejected.stderr).contains("line 2"),
            "{rejected:?}"
        );
        assert_eq!(node.kv_out(&["export"]), "");
    }
    let large = format!(r#"{line}{{"key":"b","value":"{}"}}"#, "x".repeat(2 << 20));
    assert!(
        String::from_utf8_lossy(&import(large.as_bytes()).stderr).contains("cannot write key `b`")
    );
    assert_eq!(node.kv_out(&["export"]), "");
    let leased = import(br#"{"header":{},"kvs":[{"key":"YQ==","lease":7}]}"#);
    assert!(String::from_utf8_lossy(&leased.stderr).contains("1 of the keys have a lease"));
}
