//! The engine under a supervisor: checks before a start, notifications, errors that say what to do.

use crate::process::engine::{
    ANY_PORTS, ENGINE, Engine, delayed_syncs, failed_start, run, succeed, wait_for, within,
};
use holdfast_fixtures::skip;
use std::{
    fs,
    os::unix::{fs::PermissionsExt, net::UnixDatagram},
    path::Path,
    process::Command,
    time::Duration,
};

fn serve(data: &str) -> Command {
    let mut command = Command::new(ENGINE);
    command.args(["serve", "--data", data]).args(ANY_PORTS);
    command
}

#[test]
fn systemd_is_notified_and_the_directory_is_private() {
    let directory = tempfile::tempdir().expect("a folder");
    let socket = within(&directory, "notify");
    let data = within(&directory, "data");
    let systemd = UnixDatagram::bind(&socket).expect("a socket");
    systemd
        .set_read_timeout(Some(Duration::from_secs(60)))
        .expect("set");
    let receive = || {
        let mut buffer = [0; 200];
        let length = systemd.recv(&mut buffer).expect("a notification");
        String::from_utf8_lossy(&buffer[..length]).into_owned()
    };
    fs::create_dir(&data)
        .and_then(|()| fs::set_permissions(&data, fs::Permissions::from_mode(0o755)))
        .expect("made");
    let mut command = serve(&data);
    command.env("NOTIFY_SOCKET", &socket);
    let node = Engine::spawn(command);
    assert!(receive().starts_with("READY=1\n"));
    for name in ["", "identity", "tables.db", "replica/log"] {
        let mode = Path::new(&data)
            .join(name)
            .metadata()
            .expect("there")
            .permissions()
            .mode();
        assert_eq!(mode & 0o077, 0, "{name}");
    }
    node.signal("-HUP");
    let put = ["kv", "put", "a", "1", "--timeout=60s"];
    succeed(
        Command::new(ENGINE)
            .args(put)
            .env("HOLDFAST_ENDPOINT", &node.address),
    );
    node.stop();
    assert_eq!(receive(), "STOPPING=1");
}

#[test]
fn serve_check_is_read_only_and_detects_startup_errors() {
    let directory = tempfile::tempdir().expect("a folder");
    let data = within(&directory, "data");
    assert!(succeed(serve(&data).arg("--check")).starts_with("ok: node 1"));
    assert_eq!(fs::read_dir(&directory).expect("there").count(), 0);
    let _running = Engine::start(Path::new(&data));
    succeed(serve(&data).arg("--check"));
    for (arguments, expected) in [
        (&["--data", &data, "--id", "2"][..], "Start with --id 1"),
        (
            &["--data", &data, "--cluster-key", "missing.key"],
            "missing.key",
        ),
        (
            &["--data", &data, "--set", "peer_tls.cert=a.pem"],
            "peer_tls.ca",
        ),
        (&["--data", "~/holdfast"], "`~` is expanded only by a shell"),
    ] {
        let (code, words) = run(&[&["serve", "--check"], arguments].concat());
        assert!(code == Some(2) && words.contains(expected), "{words}");
    }
}

#[test]
fn startup_errors_include_advice_in_json_logs() {
    let directory = tempfile::tempdir().expect("a folder");
    let data = within(&directory, "data");
    let file = within(&directory, "file");
    let occupied = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let occupied = occupied.local_addr().expect("an address").to_string();
    fs::write(&file, "[node]\ndata = “x”").expect("written");
    for (arguments, expected) in [
        (
            &["--data", &data, "--listen", &occupied][..],
            "Another program or node is using that address",
        ),
        (
            &[
                "--data",
                &data,
                "--listen",
                "127.0.0.1:0",
                "--peer-listen",
                &occupied,
            ],
            "--peer-listen",
        ),
        (&["--data", &file], "refers to a file"),
        (&["--config", &file], "curly quotes"),
    ] {
        let (_, words) = run(&[&["serve", "--log-format", "json"], arguments].concat());
        let lines = words
            .lines()
            .map(|line| serde_json::from_str::<serde_json::Value>(line).expect(line));
        let last = lines.collect::<Vec<_>>().pop().expect("a line");
        assert!(
            last["level"] == "ERROR" && words.contains(expected),
            "{words}"
        );
    }
    Engine::start(Path::new(&data)).stop();
    fs::write(Path::new(&data).join("tables.db"), [7; 8192]).expect("written");
    let (_, words) = failed_start(Path::new(&data), &[]);
    assert!(words.contains("engine restore"), "{words}");
}

#[test]
fn slow_disk_is_reported_in_log_status_and_metrics() {
    let directory = tempfile::tempdir().expect("a folder");
    let (library, mark) = delayed_syncs(&directory, "if (!access(MARK, F_OK)) usleep(600000);");
    let mut command = serve(&within(&directory, "data"));
    command.env("LD_PRELOAD", library);
    let node = Engine::spawn(command);
    fs::write(&mark, "").expect("written");
    node.out(&["kv", "put", "a", "1"]);
    fs::remove_file(&mark).expect("removed");
    assert!(node.out(&["status"]).contains("alarm slow-disk"));
    for times in [
        "holdfast_log_sync_duration_seconds",
        "holdfast_commit_duration_seconds",
    ] {
        let below =
            |bound| node.metric(&format!("{times}_bucket{{group=\"main\",le=\"{bound}\"}}"));
        assert!(below("0.5") < below("+Inf"), "{times}");
    }
    node.signal("-TERM");
    assert!(node.wait().1.contains("the disk is slow"));
}

#[test]
fn node_shuts_down_gracefully_as_pid_1() {
    let unshare_flags = [
        "--user",
        "--map-root-user",
        "--pid",
        "--fork",
        "--kill-child",
    ];
    if !Command::new("unshare")
        .args(unshare_flags)
        .arg("true")
        .output()
        .is_ok_and(|ended| ended.status.success())
    {
        return skip("the engine as process 1: this machine gives no namespace for processes");
    }
    let directory = tempfile::tempdir().expect("a folder");
    let mut command = Command::new("unshare");
    command
        .args(unshare_flags)
        .args([ENGINE, "serve", "--data", &within(&directory, "data")])
        .args(ANY_PORTS);
    let node = Engine::spawn(command);
    wait_for("a leader", || node.alarms().is_empty());
    let has_parent = |entry: &fs::DirEntry| {
        let status = fs::read_to_string(entry.path().join("status")).unwrap_or_default();
        status.contains(&format!("\nPPid:\t{}\n", node.process()))
    };
    let inner = fs::read_dir("/proc")
        .expect("processes")
        .flatten()
        .find(has_parent)
        .expect("the engine");
    succeed(Command::new("kill").arg("-TERM").arg(inner.file_name()));
    let (ended, log) = node.wait();
    assert!(
        ended.success() && log.contains("\"stopped\""),
        "{ended}: {log}"
    );
}
