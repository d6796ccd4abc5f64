//! The files in `engine/deploy`, held against the program.

use crate::process::{
    engine::{ENGINE, Engine, succeed, within},
    load::Load,
};
use holdfast_fixtures::free_ports;
use std::{
    fs,
    io::{BufRead, BufReader, Write},
    os::unix::fs::symlink,
    path::Path,
    process::{Command, Stdio},
};

fn deployed(name: &str) -> String {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../deploy");
    fs::read_to_string(directory.join(name)).expect("it is there")
}

#[test]
fn dashboard_queries_only_existing_metrics() {
    let directory = tempfile::tempdir().expect("a folder");
    let page = Engine::start(directory.path()).metrics();
    let dashboard = deployed("dashboard.json");
    serde_json::from_str::<serde_json::Value>(&dashboard).expect("JSON");
    let words = dashboard.split(|letter: char| !letter.is_alphanumeric() && letter != '_');
    let names: Vec<&str> = words.filter(|word| word.starts_with("holdfast_")).collect();
    assert!(names.len() > 10);
    for name in names {
        assert!(
            page.contains(&format!("# TYPE {} ", name.trim_end_matches("_bucket"))),
            "{name}"
        );
    }
}

#[test]
fn containerfile_command_and_environment_are_accepted() {
    let file = deployed("Containerfile");
    let directory = tempfile::tempdir().expect("a folder");
    let line = |name: &str| {
        file.lines()
            .find_map(|line| line.strip_prefix(name))
            .expect("a line")
    };
    let arguments: Vec<String> =
        serde_json::from_str(line("CMD ")).expect("the form without a shell");
    let variables = line("ENV ").replace("=/data", &format!("={}", within(&directory, "data")));
    let mut command = Command::new(ENGINE);
    command.args(arguments).arg("--check").envs(
        variables
            .split(' ')
            .filter_map(|variable| variable.split_once('=')),
    );
    assert!(
        !command.output().expect("it runs").status.success(),
        "it is open to nobody by default"
    );
    assert!(
        succeed(command.env("HOLDFAST_NODE__INSECURE", "true"))
            .contains(&within(&directory, "data"))
    );
}

/// A machine of the cluster: a directory that stands for its root.
struct Machine {
    root: tempfile::TempDir,
    address: String,
    node: Option<Engine>,
}

impl Machine {
    fn start(&mut self) {
        let mut command = Command::new(within(&self.root, "usr/bin/engine"));
        command.args([
            "serve",
            "--config",
            &within(&self.root, "etc/holdfast/node.toml"),
        ]);
        self.node = Some(Engine::spawn(command));
    }

    /// Runs commands as they are written, with paths below its root. The test plays systemd.
    fn follow(&mut self, commands: &str) {
        let commands = commands.replace(" /", &format!(" {}/", self.root.path().display()));
        let systemctl = r#"systemctl() { echo "systemctl $*"; read -r; }"#;
        let mut shell = Command::new("bash");
        shell
            .args(["-e", "-c", &format!("{systemctl}\n{commands}")])
            .current_dir(&self.root);
        shell
            .env("HOLDFAST_ENDPOINT", &self.address)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped());
        let mut shell = shell.spawn().expect("there is bash");
        for line in BufReader::new(shell.stdout.take().expect("piped")).lines() {
            if line.expect("text") == "systemctl restart holdfast" {
                self.node.take().expect("it runs").stop();
                self.start();
                shell
                    .stdin
                    .as_mut()
                    .expect("piped")
                    .write_all(b"\n")
                    .expect("it waits");
            }
        }
        assert!(shell.wait().expect("it ends").success(), "{commands}");
    }
}

/// The cluster begins with the program that `HOLDFAST_EARLIER_ENGINE` names; without one, with this version.
#[test]
fn upgrade_guide_works_as_written_under_load() {
    let earlier = std::env::var("HOLDFAST_EARLIER_ENGINE").unwrap_or_else(|_| ENGINE.to_owned());
    let ports = free_ports(6);
    let peers: String = (1..=3)
        .map(|node| format!("{node} = '127.0.0.1:{}'\n", ports[node - 1]))
        .collect();
    let mut machines = [1, 2, 3].map(|node| {
        let root = tempfile::tempdir().expect("a folder");
let address = format!("127.0.0.1:{}", ports[node + 2]);
        let data = within(&root, "data");
let own = ports[node - 1];
        let text = format!("[node]\nid = {node}\ndata = '{data}'\nlisten = '{address}'\npeer_listen = '127.0.0.1:{own}'\n[cluster.peers]\n{peers}");
        fs::create_dir_all(within(&root, "usr/bin"))
            .and_then(|()| fs::create_dir_all(within(&root, "etc/holdfast")))
            .and_then(|()| fs::write(within(&root, "etc/holdfast/node.toml"), text))
            .and_then(|()| symlink(&earlier, within(&root, "usr/bin/engine")))
            .and_then(|()| symlink(ENGINE, within(&root, "engine")))
            .expect("it is set up");
        Machine { root, address, node: None }
    });
    machines.iter_mut().for_each(Machine::start);
    let load = Load::start(
        machines
            .iter()
            .map(|machine| format!("--endpoint={}", machine.address))
            .collect(),
    );
    let knows_backups = succeed(Command::new(&earlier).arg("--help")).contains("backup");
    let page = deployed("UPGRADE.md");
    let mut restarts = 0;
    for section in page.split("\n## ") {
        let blocks = section
            .split("```sh")
            .skip(1)
            .filter_map(|rest| Some(rest.split_once("```")?.0));
        let commands: String = blocks.collect();
        let count = if section
            .lines()
            .next()
            .is_some_and(|title| title.contains("each node"))
        {
            machines.len()
        } else {
            usize::from(knows_backups || !commands.contains("engine backup"))
        };
        for machine in &mut machines[..count] {
            machine.follow(&commands);
            restarts += commands.matches("systemctl restart").count();
            load.goes_on();
        }
    }
    assert_eq!(restarts, 3);
    load.end();
}
