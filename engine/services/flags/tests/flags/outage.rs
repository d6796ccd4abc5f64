//! What applications get from the official client libraries while their node has no quorum, or is down.
#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "clients are processes, and the cluster runs in real time"
)]

use holdfast_fixtures::{Engine, left_out, skip};
use holdfast_flags_service::FRESH;
use std::{
    env, fs,
    io::{BufRead, BufReader, Write},
    path::Path,
    process::{Child, Command, Stdio},
    thread::sleep,
};

const FILE: &str = r#"{"flags": {"color": {"variants": {"red": "ff0000", "blue": "0000ff"}, "defaultVariant": "blue"}}}"#;
const BLUE: &str = "0000ff";

/// An application that uses one library.
struct Application {
    library: &'static str,
    process: Child,
}

impl Application {
    #[track_caller]
    fn expect(&mut self, value: &str) {
        let input = self.process.stdin.as_mut().expect("it is piped");
        writeln!(input).expect("it runs");

        let output = self.process.stdout.as_mut().expect("it is piped");
        let mut line = String::new();
        BufReader::new(output).read_line(&mut line).expect("a line");
        assert_eq!(line.trim_end(), value, "{}", self.library);
    }
}

impl Drop for Application {
    fn drop(&mut self) {
        self.process.kill().expect("it is our child");
        self.process.wait().expect("it is our child");
    }
}

/// Starts three nodes, and applications that have read the flag from the first.
fn start(test: &str, libraries: &[&'static str]) -> Option<(Vec<Engine>, Vec<Application>)> {
    if left_out() {
        return None;
    }
    let Some(python) = env::var_os("HOLDFAST_OPENFEATURE") else {
        skip(&format!(
            "{test}: HOLDFAST_OPENFEATURE does not name the client libraries"
        ));
        return None;
    };
    let nodes = Engine::cluster(test, 3)?;
    let file = tempfile::NamedTempFile::with_suffix(".json").expect("a file");
    fs::write(&file, FILE).expect("it is writable");
    nodes[0].out(&["flags", "apply", &file.path().display().to_string()]);

    let start = |library: &&'static str| {
        let process = Command::new(Path::new(&python).join("bin/python3"))
            .arg(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/outage.py"))
            .args([*library, nodes[0].port.to_string().as_str()])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("Python runs");
        let mut application = Application { library, process };
        application.expect(BLUE);
        application
    };
    let applications = libraries.iter().map(start).collect();
    Some((nodes, applications))
}

#[test]
fn providers_return_the_default_from_a_node_without_a_quorum() {
    let Some((mut nodes, applications)) = start("flags-no-quorum", &["ofrep", "flagd"]) else {
        return;
    };

    nodes.truncate(1);
    sleep(FRESH);
    for mut application in applications {
        application.expect("default");
    }
}

#[test]
fn local_sdks_keep_their_flags_without_a_quorum_and_without_a_node() {
    let libraries = ["in-process", "unleash", "growthbook"];
    let Some((mut nodes, mut applications)) = start("flags-no-node", &libraries) else {
        return;
    };

    for remaining in [1, 0] {
        nodes.truncate(remaining);
        // By then, the node has ended its streams, and each library has tried to refresh its flags.
        sleep(4 * FRESH);
        for application in &mut applications {
            application.expect(BLUE);
        }
    }
}
