//! Starting the binary and talking to it.

use serde_json::Value;
use std::{
    io::{BufRead, BufReader, Read, Write},
    net::TcpStream,
    path::Path,
    process::{Child, ChildStderr, Command, ExitStatus, Output, Stdio},
    sync::mpsc,
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

/// The binary.
pub const ENGINE: &str = env!("CARGO_BIN_EXE_engine");

/// `engine serve` under way. Killed when it is dropped.
pub struct Engine {
    child: Child,
    /// Where it listens for clients.
    pub address: String,
    log: Option<JoinHandle<String>>,
}

impl Engine {
    /// Starts a cluster of one on free ports, with its data in `data`, and waits until it leads.
    pub fn start(data: &Path) -> Engine {
        let ports = ["--listen", "127.0.0.1:0", "--peer-listen", "127.0.0.1:0"];
        let engine = Engine::start_with(data, &ports);
        engine.kv_out(&["list", "--timeout", "60s"]);
        engine
    }

    /// Starts with these arguments, and waits until it serves.
    pub fn start_with(data: &Path, arguments: &[&str]) -> Engine {
        let mut command = Command::new(ENGINE);
        command.arg("serve").arg("--data").arg(data).args(arguments);
        Engine::spawn(command)
    }

    /// Starts with what a file says, and waits until it serves.
    pub fn start_file(file: &Path) -> Engine {
        let mut command = Command::new(ENGINE);
        command.arg("serve").arg("--config").arg(file);
        Engine::spawn(command)
    }

    /// Starts `engine serve` without any argument but those for its log, in the directory `work`.
    pub fn start_bare(work: &Path) -> Engine {
        let mut command = Command::new(ENGINE);
        command.arg("serve").current_dir(work);
        Engine::spawn(command)
    }

    /// Starts in the directory `work` with these arguments, and waits until it serves.
    pub fn start_in(work: &Path, arguments: &[&str]) -> Engine {
        let mut command = Command::new(ENGINE);
        command.arg("serve").args(arguments).current_dir(work);
        Engine::spawn(command)
    }

    /// Starts a command that ends in `engine serve` and its arguments, and waits until it serves.
    pub fn spawn(mut command: Command) -> Engine {
        command
            .args(["--log-format", "json"])
            .stdout(Stdio::null())
            .stderr(Stdio::piped());
        let mut child = command.spawn().expect("the binary starts");
        let mut log = BufReader::new(child.stderr.take().expect("piped"));
        let mut output = String::new();
        let address = loop {
            let mut line = String::new();
            if log.read_line(&mut line).expect("a line") == 0 {
                panic!("it ended before it served: {:?}\n{output}", child.wait());
            }
            output.push_str(&line);
            let event: Value = serde_json::from_str(&line).unwrap_or_default();
            if event["fields"]["message"] == "serving" {
                let address = event["fields"]["clients"].as_str();
                break address.expect("an address").to_owned();
            }
        };
        Engine {
            child,
            address,
            log: Some(std::thread::spawn(move || output + &read_rest(log))),
        }
    }

    /// Runs `engine kv ...` against it.
    pub fn kv(&self, arguments: &[&str]) -> Output {
        let mut command = Command::new(ENGINE);
        command
            .arg("kv")
            .args(arguments)
            .args(["--endpoint", &self.address]);
        command.output().expect("the binary runs")
    }

    /// The same, which must succeed; its standard output.
    #[track_caller]
    pub fn kv_out(&self, arguments: &[&str]) -> String {
        let output = self.kv(arguments);
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).expect("text")
    }

    /// Runs any command against it, which must succeed; its standard output.
    #[track_caller]
    pub fn out(&self, arguments: &[&str]) -> String {
        let connection = ["--endpoint", &self.address, "--timeout", "60s"];
        succeed(Command::new(ENGINE).args(arguments).args(connection))
    }

    /// The names of its alarms, but for those that a busy or full machine raises.
    pub fn alarms(&self) -> Vec<String> {
        let alarms = self.status()["alarms"]
            .as_array()
            .cloned()
            .unwrap_or_default();
        let names = alarms.iter().filter_map(|alarm| alarm["name"].as_str());
        let names = names.filter(|name| !["slow-disk", "disk-space"].contains(name));
        names.map(str::to_owned).collect()
    }

    /// The number of the sample that begins like this in its metrics.
    pub fn metric(&self, sample: &str) -> f64 {
        let page = self.metrics();
        let value = page
            .lines()
            .find_map(|line| line.strip_prefix(sample)?.trim().parse().ok());
        value.unwrap_or_else(|| panic!("no {sample} in\n{page}"))
    }

    /// Its metrics, after the head of the answer.
    pub fn metrics(&self) -> String {
        let mut stream = TcpStream::connect(&self.address).expect("it listens");
        let mut page = String::new();
        stream
            .write_all(b"GET /metrics HTTP/1.0\r\n\r\n")
            .expect("it reads");
        stream.read_to_string(&mut page).expect("it answers");
        page
    }

    /// The id of the process that was started.
    pub fn process(&self) -> u32 {
        self.child.id()
    }

    /// What it says of itself.
    pub fn status(&self) -> Value {
        let mut command = Command::new(ENGINE);
        let output = command.args(["--json", "--endpoint", &self.address, "status"]);
        let output = output.output().expect("the binary runs");
        assert!(output.status.success(), "{output:?}");
        let status: Value = serde_json::from_slice(&output.stdout).expect("JSON");
        status["status"].clone()
    }

    pub fn signal(&self, signal: &str) {
        let pid = self.child.id().to_string();
        let status = Command::new("kill").args([signal, &pid]).status();
        assert!(status.expect("there is kill").success());
    }

    /// Waits for its end; how it ended, and what it logged since it served.
    pub fn wait(mut self) -> (ExitStatus, String) {
        let status = self.child.wait().expect("it is our child");
        let log = self.log.take().expect("waited for once");
        (status, log.join().expect("the log is text"))
    }

    /// Stops it as an operator does, which must succeed.
    #[track_caller]
    pub fn stop(self) {
        self.signal("-TERM");
        let (status, log) = self.wait();
        assert_eq!(status.code(), Some(0), "{log}");
    }

    /// Kills it: no time for last words.
    pub fn kill(self) {
        self.signal("-KILL");
        self.wait();
    }
}

impl Drop for Engine {
    fn drop(&mut self) {
        // It has ended already after `wait`.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn read_rest(mut log: BufReader<ChildStderr>) -> String {
    let mut rest = String::new();
    log.read_to_string(&mut rest).expect("the log is text");
    rest
}

/// The longest time that a command takes, on a busy machine, too. Then it is killed.
const TIMEOUT: Duration = Duration::from_secs(120);

/// Addresses that the system chooses.
pub const ANY_PORTS: [&str; 4] = ["--listen", "127.0.0.1:0", "--peer-listen", "127.0.0.1:0"];

/// Runs a command that must succeed; its standard output.
#[track_caller]
pub fn succeed(command: &mut Command) -> String {
    let output = command.output().expect("it runs");
    assert!(output.status.success(), "{command:?}: {output:?}");
    String::from_utf8(output.stdout).expect("text")
}

/// Waits until a condition holds, for up to a minute.
#[track_caller]
pub fn wait_for(description: &str, mut is_so: impl FnMut() -> bool) {
    let began = Instant::now();
    while !is_so() {
        assert!(
            began.elapsed().as_secs() < 60,
            "waited in vain for {description}"
        );
        thread::sleep(Duration::from_millis(50));
    }
}

/// A path in a directory, as an argument.
pub fn within(directory: &tempfile::TempDir, name: &str) -> String {
    directory.path().join(name).display().to_string()
}

/// Builds a library for `LD_PRELOAD` that runs a statement of C before each `fdatasync`. Returns its path, and the path that the
/// statement knows as `MARK`.
pub fn delayed_syncs(directory: &tempfile::TempDir, statement: &str) -> (String, String) {
    let [source, library, mark] = ["slow.c", "slow.so", "slow"].map(|name| within(directory, name));
    let text = format!(
        "#include <unistd.h>\nint fdatasync(int file) {{ {statement} return fsync(file); }}"
    );
    std::fs::write(&source, text).expect("written");
    let defined = format!("-DMARK=\"{mark}\"");
    succeed(Command::new("cc").args(["-shared", "-fPIC", &defined, "-o", &library, &source]));
    (library, mark)
}

/// Runs `engine` to its end: exit code and standard error.
pub fn run(arguments: &[&str]) -> (Option<i32>, String) {
    let mut command = Command::new(ENGINE);
    command.args(arguments).stdout(Stdio::piped());
    let child = command.stderr(Stdio::piped()).spawn();
    let child = child.expect("the binary runs");
    let pid = child.id().to_string();
    let (ended, end) = mpsc::channel::<()>();
    let guard = thread::spawn(move || {
        if end.recv_timeout(TIMEOUT) == Err(mpsc::RecvTimeoutError::Timeout) {
            let _ = Command::new("kill").args(["-KILL", &pid]).status();
        }
    });
    let output = child.wait_with_output().expect("it ends");
    drop(ended);
    guard.join().expect("no panic");
    (
        output.status.code(),
        String::from_utf8(output.stderr).expect("text"),
    )
}

/// A start that must fail: exit code and standard error.
pub fn failed_start(data: &Path, arguments: &[&str]) -> (Option<i32>, String) {
    let data = data.to_str().expect("text");
    let ports = ["--listen", "127.0.0.1:0", "--peer-listen", "127.0.0.1:0"];
    run(&[&["serve", "--data", data], &ports[..], arguments].concat())
}
