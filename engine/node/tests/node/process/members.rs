//! Members that come, go, and lose their disks, as an operator sees it.

use crate::process::engine::{ENGINE, Engine, delayed_syncs, run, wait_for, within};
use holdfast_fixtures::free_ports;
use holdfast_test_node::Endpoint;
use std::{
    io::{BufRead, BufReader, Write},
    net::TcpStream,
    path::{Path, PathBuf},
    process::{Command, Output},
};

/// Far longer than anything takes.
const LONG: [&str; 2] = ["--timeout", "60s"];

/// Nodes of one cluster by their numbers, from 1 on, and where their peers find them.
struct Cluster {
    directory: tempfile::TempDir,
    ports: Vec<u16>,
}

impl Cluster {
    fn new(nodes: usize) -> Cluster {
        Cluster {
            directory: tempfile::tempdir().expect("a folder"),
            ports: free_ports(nodes),
        }
    }

    fn data(&self, node: usize) -> PathBuf {
        self.directory.path().join(node.to_string())
    }

    fn peer(&self, node: usize) -> String {
        format!("127.0.0.1:{}", self.ports[node - 1])
    }

    /// The arguments of a node that knows these members, without its data directory.
    fn arguments(&self, node: usize, members: &[usize]) -> Vec<String> {
        let mut arguments = vec!["--listen".to_owned(), "127.0.0.1:0".into()];
        arguments.extend(["--id".into(), node.to_string()]);
        // As on a machine that others reach: there, a node alone waits for members before it begins a cluster.
        let listen = format!("0.0.0.0:{}", self.ports[node - 1]);
        arguments.extend(["--peer-listen".into(), listen, "--insecure-peers".into()]);
        for member in members {
            arguments.extend(["--peer".into(), format!("{member}={}", self.peer(*member))]);
        }
        arguments
    }

    /// Starts a node that knows these members.
    fn start(&self, node: usize, members: &[usize]) -> Engine {
        let arguments = self.arguments(node, members);
        let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
        Engine::start_with(&self.data(node), &arguments)
    }

    /// Starts a node that knows these members, expects it to fail, and returns its output.
    fn start_error(&self, node: usize, members: &[usize]) -> String {
        let data = self.data(node);
        let serve = ["serve", "--data", data.to_str().expect("text")];
        let arguments = self.arguments(node, members);
        let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
        let (code, words) = run(&[&serve, &arguments[..]].concat());
        assert!(code.is_some_and(|code| code > 0), "{words}");
        words
    }

    /// Adds node 2 to the cluster of `first`, and waits until it has the data.
    fn add_second(&self, first: &Engine, second: &Engine) {
        stdout_of(&cluster(&[first, second], &["add", "2", &self.peer(2)]));
        assert_eq!(second.kv_out(&[&["get", "a"], &LONG[..]].concat()), "1");
    }

    /// Three members that serve.
    fn three(&self) -> Vec<Engine> {
        let nodes: Vec<Engine> = (1..=3).map(|node| self.start(node, &[1, 2, 3])).collect();
        nodes[0].kv_out(&[&["put", "a", "1"], &LONG[..]].concat());
        nodes
    }
}

/// `engine cluster ...`, with these nodes as endpoints.
fn cluster(nodes: &[&Engine], arguments: &[&str]) -> Output {
    let mut command = Command::new(ENGINE);
    command.arg("cluster").args(arguments);
    for node in nodes {
        command.args(["--endpoint", &node.address]);
    }
    command.output().expect("the binary runs")
}

#[track_caller]
fn stdout_of(output: &Output) -> String {
    assert!(output.status.success(), "{output:?}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

fn recover(data: &Path, rest: &[&str]) -> Output {
    let data = data.to_str().expect("text");
    cluster(&[], &[&["recover", "--data", data], rest].concat())
}

#[test]
fn a_dead_member_is_replaced_by_one_command() {
    let fixture = Cluster::new(4);
    let mut nodes = fixture.three();
    nodes.remove(2).kill();
    nodes.push(fixture.start(4, &[1, 2, 4]));
    let all: Vec<&Engine> = nodes.iter().collect();
    let table = stdout_of(&cluster(&all, &["replace", "3", "4", &fixture.peer(4)]));
    assert!(table.contains("4     voter"), "{table}");
    assert!(!table.contains("\n3 "), "{table}");
    // The old one is not needed any more, and one of the others may go.
    nodes.remove(1).kill();
    nodes[0].kv_out(&[&["put", "a", "2"], &LONG[..]].concat());
    assert_eq!(nodes[1].kv_out(&[&["get", "a"], &LONG[..]].concat()), "2");
    let last = cluster(&[&nodes[0]], &["remove", "9"]);
    assert_eq!(last.status.code(), Some(1), "{last:?}");
}

#[test]
fn member_is_resynced_after_disk_loss() {
    let fixture = Cluster::new(3);
    let mut nodes = fixture.three();
    nodes.remove(2).kill();
    std::fs::remove_dir_all(fixture.data(3)).expect("removed");
    nodes.push(fixture.start(3, &[1, 2, 3]));
    assert_eq!(nodes[2].kv_out(&[&["get", "a"], &LONG[..]].concat()), "1");
    nodes.remove(1).kill();
    nodes[0].kv_out(&[&["put", "a", "2"], &LONG[..]].concat());
}

#[test]
fn single_node_is_recovered_after_permanent_quorum_loss() {
    let fixture = Cluster::new(3);
    let running = recover(&fixture.data(1), &["--accept-loss"]);
    assert_eq!(
        running.status.code(),
        Some(2),
        "there is nothing: {running:?}"
    );
    for node in fixture.three() {
        node.stop();
    }
    let careless = recover(&fixture.data(1), &[]);
    assert_eq!(careless.status.code(), Some(2), "{careless:?}");
    let words = stdout_of(&recover(&fixture.data(1), &["--accept-loss"]));
    assert!(words.contains("node 1 is now the only member"), "{words}");
    let survivor = fixture.start(1, &[1, 2, 3]);
    assert_eq!(survivor.kv_out(&[&["get", "a"], &LONG[..]].concat()), "1");
    std::fs::remove_dir_all(fixture.data(2)).expect("removed");
    let second = fixture.start(2, &[1, 2]);
    fixture.add_second(&survivor, &second);
}

/// It has no configured peers, so only the connections of the others show that the cluster already exists.
#[test]
fn wiped_first_node_of_a_grown_cluster_does_not_bootstrap_again() {
    let fixture = Cluster::new(2);
    let first = fixture.start(1, &[]);
    first.kv_out(&[&["put", "a", "1"], &LONG[..]].concat());
    let second = fixture.start(2, &[1, 2]);
    stdout_of(&cluster(
        &[&first, &second],
        &["add", "2", &fixture.peer(2)],
    ));
    first.kill();
    std::fs::remove_dir_all(fixture.data(1)).expect("removed");
    let words = fixture.start_error(1, &[]);
    assert!(words.contains("If the disk was lost"), "{words}");
}

/// Node 1 founded the cluster alone. It comes back without data, later it leaves for good, and others go on.
#[test]
fn initial_members_may_lose_their_disks_and_leave() {
    let fixture = Cluster::new(4);
    let first = fixture.start(1, &[]);
    first.kv_out(&[&["put", "a", "1"], &LONG[..]].concat());
    let second = fixture.start(2, &[1, 2]);
    fixture.add_second(&first, &second);
    let third = fixture.start(3, &[1, 2, 3]);
    stdout_of(&cluster(
        &[&first, &second, &third],
        &["add", "3", &fixture.peer(3)],
    ));
    first.kill();
    std::fs::remove_dir_all(fixture.data(1)).expect("removed");
    let first = fixture.start(1, &[1, 2, 3]);
    assert_eq!(first.kv_out(&[&["get", "a"], &LONG[..]].concat()), "1");
    // The new node is configured with only the members that stay.
    let fourth = fixture.start(4, &[2, 3, 4]);
    let all = [&first, &second, &third, &fourth];
    stdout_of(&cluster(&all, &["replace", "1", "4", &fixture.peer(4)]));
    assert_eq!(fourth.kv_out(&[&["get", "a"], &LONG[..]].concat()), "1");
    first.kill();
    third.kill();
    std::fs::remove_dir_all(fixture.data(3)).expect("removed");
    let third = fixture.start(3, &[2, 3, 4]);
    assert_eq!(third.kv_out(&[&["get", "a"], &LONG[..]].concat()), "1");
}

/// The two old members are a majority of the cluster as it was before the recovery.
#[test]
fn stale_members_fail_to_start_after_cluster_recovery() {
    let fixture = Cluster::new(3);
    for node in fixture.three() {
        node.stop();
    }
    stdout_of(&recover(&fixture.data(3), &["--accept-loss"]));
    let survivor = fixture.start(3, &[1, 2, 3]);
    survivor.kv_out(&[&["put", "a", "alone"], &LONG[..]].concat());
    for node in 1..=2 {
        let words = fixture.start_error(node, &[1, 2, 3]);
        assert!(words.contains("without this directory's data"), "{words}");
    }
    // Together they would be a majority while the other one is away.
    survivor.stop();
    for node in 1..=2 {
        fixture.start_error(node, &[1, 2, 3]);
    }
    let survivor = fixture.start(3, &[1, 2, 3]);
    std::fs::remove_dir_all(fixture.data(1)).expect("removed");
    let first = fixture.start(1, &[1, 2, 3]);
    stdout_of(&cluster(&[&survivor], &["add", "1", &fixture.peer(1)]));
    let read = first.kv_out(&[&["get", "a"], &LONG[..]].concat());
    assert_eq!(read, "alone");
}

#[test]
fn removed_member_can_be_added_back_without_a_restart() {
    let fixture = Cluster::new(3);
    let mut nodes = fixture.three();
    let all: Vec<&Engine> = nodes.iter().collect();
    stdout_of(&cluster(&all, &["remove", "3"]));
    let table = stdout_of(&cluster(&all, &["add", "3", &fixture.peer(3)]));
    assert!(table.contains("3     voter"), "{table}");
    nodes.remove(1).kill();
    nodes[0].kv_out(&[&["put", "a", "2"], &LONG[..]].concat());
}

#[test]
fn restart_without_peers_reuses_the_previous_peers() {
    let fixture = Cluster::new(3);
    let mut nodes = fixture.three();
    nodes.remove(1).stop();
    let second = fixture.start(2, &[]);
    assert_eq!(second.kv_out(&[&["get", "a"], &LONG[..]].concat()), "1");
}

/// Its disk was replaced, and its configuration was forgotten.
#[test]
fn wiped_member_without_peers_does_not_bootstrap_a_new_cluster() {
    let fixture = Cluster::new(3);
    let mut nodes = fixture.three();
    nodes.remove(1).kill();
    std::fs::remove_dir_all(fixture.data(2)).expect("removed");
    let words = fixture.start_error(2, &[]);
    assert!(words.contains("If the disk was lost"), "{words}");
    let second = fixture.start(2, &[1, 2, 3]);
    assert_eq!(second.kv_out(&[&["get", "a"], &LONG[..]].concat()), "1");
}

#[test]
fn removed_node_reports_removal_and_cannot_fork_the_cluster() {
    let fixture = Cluster::new(3);
    let mut nodes = fixture.three();
    stdout_of(&cluster(&[&nodes[0]], &["remove", "3"]));
    let third = nodes.remove(2);
    let timeout_flag = ["--timeout", "20s"];
    let rejected = third.kv(&[&["put", "a", "2"], &timeout_flag[..]].concat());
    let words = String::from_utf8_lossy(&rejected.stderr).into_owned();
    assert!(
        words.contains("no longer a member of the cluster"),
        "{words}"
    );
    let table = stdout_of(&cluster(&[&third], &["status"]));
    assert!(table.contains("it was removed from the cluster"), "{table}");
    third.stop();
    let rejected = recover(&fixture.data(3), &["--accept-loss"]);
    let words = String::from_utf8_lossy(&rejected.stderr).into_owned();
    assert!(
        words.contains("recover one of the members [1, 2]"),
        "{words}"
    );
    stdout_of(&recover(&fixture.data(3), &["--accept-loss", "--removed"]));
    let words = fixture.start_error(3, &[1, 2, 3]);
    assert!(
        words.contains("the cluster is still running on nodes"),
        "{words}"
    );
}

/// The recovered node has no peer addresses, so it learns of the others only when they connect.
#[test]
fn a_recovery_by_mistake_does_not_harm_the_others() {
    let fixture = Cluster::new(3);
    let mut nodes = fixture.three();
    nodes.remove(0).kill();
    let careless = recover(&fixture.data(1), &[]);
    let words = String::from_utf8_lossy(&careless.stderr).into_owned();
    assert!(words.contains("up to entry"), "{words}");
    stdout_of(&recover(&fixture.data(1), &["--accept-loss"]));
    let words = fixture.start_error(1, &[1]);
    assert!(words.contains("the cluster is still running"), "{words}");
    nodes[0].kv_out(&[&["put", "a", "2"], &LONG[..]].concat());
    for node in nodes {
        node.stop();
    }
    let words = fixture.start_error(1, &[1]);
    assert!(words.contains("recovered by mistake"), "{words}");
    let others = [fixture.start(2, &[1, 2, 3]), fixture.start(3, &[1, 2, 3])];
    std::fs::remove_dir_all(fixture.data(1)).expect("removed");
    let first = fixture.start(1, &[1, 2, 3]);
    assert_eq!(first.kv_out(&[&["get", "a"], &LONG[..]].concat()), "2");
    drop(others);
}

#[test]
fn a_node_without_data_joins_a_cluster_that_was_recovered_after_its_first_start() {
    let fixture = Cluster::new(3);
    let first = fixture.start(1, &[]);
    first.kv_out(&[&["put", "a", "1"], &LONG[..]].concat());
    fixture.start(2, &[1, 2]).stop();
    first.stop();
    stdout_of(&recover(&fixture.data(1), &["--accept-loss"]));
    let first = fixture.start(1, &[]);
    let second = fixture.start(2, &[1, 2]);
    fixture.add_second(&first, &second);
}

#[test]
fn only_the_newer_of_two_recovered_nodes_starts() {
    let fixture = Cluster::new(3);
    let mut nodes = fixture.three();
    nodes.remove(2).kill();
    nodes[0].kv_out(&[&["put", "a", "2"], &LONG[..]].concat());
    for node in nodes {
        node.stop();
    }
    stdout_of(&recover(&fixture.data(1), &["--accept-loss"]));
    stdout_of(&recover(&fixture.data(3), &["--accept-loss"]));
    let newer = std::thread::scope(|scope| {
        let newer = scope.spawn(|| fixture.start(1, &[1, 2, 3]));
        let words = fixture.start_error(3, &[1, 2, 3]);
        assert!(words.contains("nodes [1] were also recovered"), "{words}");
        newer.join().expect("it starts")
    });
    assert_eq!(newer.kv_out(&[&["get", "a"], &LONG[..]].concat()), "2");
}

/// Its first start names two initial members, because the single-node cluster is down.
#[test]
fn a_node_that_started_before_its_cluster_responded_joins_it() {
    let fixture = Cluster::new(2);
    let first = fixture.start(1, &[]);
    first.kv_out(&[&["put", "a", "1"], &LONG[..]].concat());
    first.stop();
    let second = fixture.start(2, &[1, 2]);
    let first = fixture.start(1, &[]);
    fixture.add_second(&first, &second);
}

#[test]
fn a_node_whose_directory_is_removed_stops() {
    let fixture = Cluster::new(1);
    let node = fixture.start(1, &[]);
    node.kv_out(&[&["put", "a", "1"], &LONG[..]].concat());
    std::fs::remove_dir_all(fixture.data(1)).expect("removed");
    let (status, words) = node.wait();
    assert_eq!(status.code(), Some(1), "{words}");
    assert!(words.contains("no longer exists"), "{words}");
}

#[test]
fn no_leader_error_takes_precedence_over_an_unreachable_endpoint() {
    let fixture = Cluster::new(3);
    let node = fixture.start(1, &[1, 2, 3]);
    let mut command = Command::new(ENGINE);
    command.args([
        "kv",
        "get",
        "a",
        "--timeout",
        "2s",
        "--endpoint",
        &node.address,
    ]);
    let output = command.args(["--endpoint", &fixture.peer(2)]).output();
    let output = output.expect("the binary runs");
    let words = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{words}");
    assert!(words.contains("error: No leader"), "{words}");
}

#[test]
fn all_members_can_change_address_at_once() {
    let mut fixture = Cluster::new(3);
    let with_ledger = |fixture: &Cluster| -> Vec<Engine> {
        let start = |node: usize| {
            let mut arguments = fixture.arguments(node, &[1, 2, 3]);
            arguments.extend(["--set".to_owned(), "ledger.enabled=true".into()]);
            let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
            Engine::start_with(&fixture.data(node), &arguments)
        };
        (1..=3).map(start).collect()
    };
    let open = |nodes: &[Engine], account: &str| {
        let mut command = Command::new(ENGINE);
        command.args(["ledger", "open", account]).args(LONG);
        command.args(["--endpoint", &nodes[0].address]);
        stdout_of(&command.output().expect("the binary runs"));
    };
    let mut nodes = with_ledger(&fixture);
    open(&nodes, "1");
    // The log knows where one of them is, since it has moved before.
    nodes.remove(0).kill();
    fixture.ports[0] = free_ports(1)[0];
    nodes.insert(0, fixture.start(1, &[1, 2, 3]));
    stdout_of(&cluster(
        &[&nodes[1], &nodes[2]],
        &["add", "1", &fixture.peer(1)],
    ));
    nodes.into_iter().for_each(Engine::kill);
    fixture.ports = free_ports(3);
    let nodes = with_ledger(&fixture);
    open(&nodes, "2");
    nodes[1].out(&["cluster", "lead", "2"]);
    wait_for("the new address", || {
        nodes[1]
            .out(&["cluster", "status"])
            .contains(&fixture.peer(1))
    });
}

#[test]
fn a_leader_whose_disk_hangs_has_an_alarm_and_transfers_all_groups() {
    let fixture = Cluster::new(3);
    // The disk of a process hangs while there is a file with its id.
    let hang = r#"char name[4096]; __builtin_sprintf(name, MARK "%d", getpid()); while (!access(name, F_OK)) usleep(10000);"#;
    let (library, mark) = delayed_syncs(&fixture.directory, hang);
    let nodes = [1, 2, 3].map(|node| {
        let mut command = Command::new(ENGINE);
        command
            .args(["serve", "--set", "ledger.enabled=true", "--data"])
            .arg(fixture.data(node));
        command
            .args(fixture.arguments(node, &[1, 2, 3]))
            .env("LD_PRELOAD", &library);
        Engine::spawn(command)
    });
    nodes[0].out(&["ledger", "open", "1"]);
    let leaders = |node: &Engine| {
        let status = node.status();
        [&status["leader"], &status["groups"][0]["leader"]].map(|leader| leader.as_u64())
    };
    let id = leaders(&nodes[0])[1].expect("the ledger has a leader") % 3 + 1;
    let hung = &nodes[id as usize - 1];
    let other = &nodes[id as usize % 3];
    other.out(&["cluster", "lead", &id.to_string()]);
    assert_eq!(leaders(other), [Some(id); 2]);
    let mark = format!("{mark}{}", hung.process());
    std::fs::write(&mark, "").expect("written");
    other.out(&["kv", "put", "a", "1"]);
    other.out(&["ledger", "open", "2"]);
    wait_for("an alarm", || {
        hung.out(&["status"]).contains("has been in flight")
    });
    wait_for("other leaders", || {
        leaders(other)
            .iter()
            .all(|leader| leader.is_some_and(|leader| leader != id))
    });
    other.out(&["kv", "put", "a", "2"]);
    std::fs::remove_file(&mark).expect("removed");
    assert_eq!(hung.out(&["kv", "get", "a"]), "2");
}

#[test]
fn a_watch_ends_at_a_member_that_is_removed_or_cut_off() {
    let fixture = Cluster::new(3);
    let mut nodes = fixture.three();
    let watch = |node: &Engine| {
        let mut stream = TcpStream::connect(&node.address).expect("it listens");
        let request = b"GET /v1/kv/watch?prefix=z&from_revision=1 HTTP/1.0\r\n\r\n";
        stream.write_all(request).expect("it reads");
        BufReader::new(stream)
            .lines()
            .map(|line| line.expect("a line"))
    };
    let cut_off = watch(&nodes[0]);
    let removed = watch(&nodes[2]);
    stdout_of(&cluster(&[&nodes[0]], &["remove", "3"]));
    nodes.remove(1).kill();
    for lines in [removed, cut_off] {
        // Beside the head, that is a minute of progress.
        let last = lines.take(20).last().expect("a line");
        assert!(
            last.contains("closing") && last.contains("no leader: this node is partitioned"),
            "{last}"
        );
    }
}

#[test]
fn a_backup_that_is_restored_on_two_peers_raises_an_alarm() {
    let fixture = Cluster::new(2);
    let backup = within(&fixture.directory, "backup");
    Engine::start(&fixture.directory.path().join("old")).out(&["backup", &backup]);
    for node in ["1", "2"] {
        let data = within(&fixture.directory, node);
        assert_eq!(
            run(&["restore", &backup, "--data", &data, "--id", node]).0,
            Some(0)
        );
    }
    let first = fixture.start(1, &[1, 2]);
    // Configured with the first, it would fail to start, unless both start at the same moment.
    let second = fixture.start(2, &[2]);
    wait_for("an alarm", || first.alarms() == ["other-cluster"]);
    second.stop();
    std::fs::remove_dir_all(fixture.data(2)).expect("removed");
    let second = fixture.start(2, &[1, 2]);
    wait_for("its end", || first.alarms().is_empty());
    first.out(&["kv", "put", "a", "1"]);
    fixture.add_second(&first, &second);
}

#[test]
fn a_follower_reports_every_member_and_the_leaders_alarms() {
    let nodes = Cluster::new(3);
    let mut engines = nodes.three();
    stdout_of(&cluster(
        &[&engines[0]],
        &[&["lead", "1"], &LONG[..]].concat(),
    ));
    engines.pop().expect("three nodes").kill();

    wait_for("the follower's report", || {
        let status = engines[1].out(&["cluster", "status"]);
        let last_cells = |line: usize| {
            status
                .lines()
                .nth(line)
                .map(|line| Vec::from_iter(line.split_whitespace().skip(3)))
        };
        last_cells(1) == Some(vec!["0", "leader"])
            && last_cells(2) == Some(vec!["0", "reachable"])
            && last_cells(3).is_some_and(|cells| cells.ends_with(&["unreachable"]))
            && status.contains("alarm member-down on node 1: node 3 is unreachable")
    });
}

#[test]
fn removed_member_raises_an_alarm_for_its_unreplicated_writes() {
    let fixture = Cluster::new(3);
    let mut nodes = fixture.three();
    let edit = |node: &Engine, target: &str| {
        let endpoint = Endpoint {
            address: node.address.parse().expect("an address"),
        };
        let changes = r#"{"changes": [{"write": {"text": "only here"}}]}"#;
        let response = endpoint.post(target, changes);
        assert_eq!(response.status, 204, "{target}: {response:?}");
    };
    let third = nodes.remove(2);
    // A new cluster uses its journals once it has recorded its data version, which this command needs too.
    third.out(&["documents", "revoke", "committed"]);
    edit(&third, "/v1/documents/committed?w=all");
    nodes.into_iter().for_each(Engine::kill);
    edit(&third, "/v1/documents/stranded?w=1");
    third.kill();

    let [first, second] = [1, 2].map(|node| fixture.start(node, &[1, 2, 3]));
    let remove = [&["remove", "3"], &LONG[..]].concat();
    stdout_of(&cluster(&[&first, &second], &remove));
    let third = fixture.start(3, &[1, 2, 3]);
    let has_alarm = || {
        let alarms = third.status()["alarms"].to_string();
        alarms.contains("was removed, and holds") && alarms.contains("stranded")
    };
    wait_for("the alarm", has_alarm);

    stdout_of(&cluster(
        &[&first, &second],
        &["add", "3", &fixture.peer(3)],
    ));
    wait_for("the alarm to end", || !has_alarm());
    wait_for("the write to be committed", || {
        first.out(&["documents", "list"]).contains("stranded")
    });
}
