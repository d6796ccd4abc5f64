//! etcdctl 3.5 and 3.4, unchanged, against three members.

use crate::server::{Program, Server, TIMEOUT, distributed};
use holdfast_fixtures::skip;
use serde_json::Value;
use std::{
    io::{BufRead, BufReader, Write},
    path::{Path, PathBuf},
    process::{Child, Command, Output, Stdio},
    sync::mpsc,
    thread,
    time::{Duration, Instant},
};

/// Debian's package etcd-client has it.
const DEBIANS: &str = "/usr/bin/etcdctl";

#[derive(Clone)]
struct Etcdctl {
    program: PathBuf,
    endpoints: String,
}

/// A command that runs until it is signalled to stop.
struct Running {
    child: Child,
    lines: mpsc::Receiver<String>,
}

impl Running {
    #[track_caller]
    fn line(&self) -> String {
        self.lines.recv_timeout(TIMEOUT).expect("it prints a line")
    }

    /// Works like Ctrl-C.
    fn interrupt(mut self) {
        let id = self.child.id().to_string();
        let sent = Command::new("kill").args(["-INT", &id]).status();
        assert!(sent.expect("there is kill").success());
        self.child.wait().expect("it ends");
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

#[track_caller]
fn wait_for(description: &str, mut is_so: impl FnMut() -> bool) {
    let began = Instant::now();
    while !is_so() {
        assert!(
            began.elapsed() < TIMEOUT,
            "waited in vain for {description}"
        );
        thread::sleep(Duration::from_millis(50));
    }
}

impl Etcdctl {
    fn at(&self, endpoint: &Value) -> Etcdctl {
        Etcdctl {
            endpoints: endpoint.as_str().expect("an endpoint").into(),
            ..self.clone()
        }
    }

    fn spawn(&self, line: &str) -> Child {
        let mut command = Command::new(&self.program);
        command.args([
            "--endpoints",
            &self.endpoints,
            "--dial-timeout=30s",
            "--command-timeout=30s",
        ]);
        command.args(line.split(' ')).stdin(Stdio::piped());
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        command.spawn().expect("etcdctl starts")
    }

    fn run(&self, line: &str, input: &str) -> Output {
        let mut child = self.spawn(line);
        let written = child
            .stdin
            .as_mut()
            .expect("piped")
            .write_all(input.as_bytes());
        written.expect("it reads");
        child.wait_with_output().expect("it ends")
    }

    #[track_caller]
    fn fed(&self, line: &str, input: &str) -> String {
        let output = self.run(line, input);
        assert!(output.status.success(), "{line}: {output:?}");
        String::from_utf8_lossy(&output.stdout).trim_end().into()
    }

    #[track_caller]
    fn out(&self, line: &str) -> String {
        self.fed(line, "")
    }

    #[track_caller]
    fn json(&self, line: &str) -> Value {
        serde_json::from_str(&self.out(&format!("{line} -w json"))).expect("JSON")
    }

    #[track_caller]
    fn rejects(&self, line: &str, words: &str) {
        let output = self.run(line, "");
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(
            !output.status.success() && stderr.contains(words),
            "{line}: {output:?}"
        );
    }

    fn begin(&self, line: &str) -> Running {
        let mut child = self.spawn(line);
        let (send, lines) = mpsc::channel();
        let printed = BufReader::new(child.stdout.take().expect("piped")).lines();
        thread::spawn(move || {
            printed
                .map_while(Result::ok)
                .try_for_each(|line| send.send(line))
        });
        Running { child, lines }
    }

    fn keys(&self) {
        assert_eq!(self.out("put k/a 1"), "OK");
        assert_eq!(self.out("put k/a 2 --prev-kv"), "OK\nk/a\n1");
        assert_eq!(self.out("put k/b 3"), "OK");
        assert_eq!(self.out("get k/ --prefix"), "k/a\n2\nk/b\n3");
        assert_eq!(self.out("get k/a --rev 2 --print-value-only"), "1");
        assert_eq!(
            self.out("get k --from-key --order DESCEND --limit 1"),
            "k/b\n3"
        );
        let swap = "value(\"k/a\") = \"2\"\n\nput k/a 4\n\nget k/a\n\n";
        assert_eq!(self.fed("txn", swap), "SUCCESS\n\nOK");
        assert_eq!(self.fed("txn", swap), "FAILURE\n\nk/a\n4");

        let watch = self.begin("watch k/ --prefix --rev 5 --prev-kv");
        assert_eq!(
            [(); 5].map(|()| watch.line()),
            ["PUT", "k/a", "2", "k/a", "4"]
        );
        assert_eq!(self.out("del k/b"), "1");
        assert_eq!(
            [(); 5].map(|()| watch.line()),
            ["DELETE", "k/b", "3", "k/b", ""]
        );

        assert_eq!(self.out("compaction 5 --physical"), "compacted revision 5");
        self.rejects("get k/a --rev 4", "required revision has been compacted");
        self.rejects("get k/a --rev 99", "required revision is a future revision");
        self.rejects("watch k/a --rev 2", "required revision has been compacted");
    }

    fn leases(&self) {
        let granted = self.out("lease grant 600");
        let id = granted.split(' ').nth(1).expect("an id");
        assert_eq!(granted, format!("lease {id} granted with TTL(600s)"));
        self.out(&format!("put leased 1 --lease {id}"));
        let left = self.out(&format!("lease timetolive {id} --keys"));
        assert!(left.ends_with("attached keys([leased])"), "{left}");
        let renewed = self.out(&format!("lease keep-alive --once {id}"));
        assert_eq!(renewed, format!("lease {id} keepalived with TTL(600)"));
        wait_for("the lease in the list", || {
            self.out("lease list") == format!("found 1 leases\n{id}")
        });
        self.out(&format!("lease revoke {id}"));
        assert_eq!(self.out("get leased"), "");
        self.rejects(
            &format!("put leased 1 --lease {id}"),
            "requested lease not found",
        );
    }

    fn locks_and_elections(&self) {
        let holder = self.begin("lock gate");
        assert!(holder.line().starts_with("gate/"));
        let waiter = self.begin("lock gate echo inside");
        wait_for("a second in line", || {
            self.json("get gate/ --prefix")["count"] == 2
        });
        assert_eq!(waiter.lines.try_recv(), Err(mpsc::TryRecvError::Empty));
        holder.interrupt();
        assert_eq!(waiter.line(), "inside");

        let first = self.begin("elect chair ann");
        assert!(first.line().starts_with("chair/"));
        let observer = self.begin("elect chair --listen");
        let second = self.begin("elect chair bob");
        assert_eq!([observer.line(), observer.line()][1], "ann");
        first.interrupt();
        assert_eq!([second.line(), second.line()][1], "bob");
        assert_eq!([observer.line(), observer.line()][1], "bob");
        second.interrupt();
    }

    fn members(&self, servers: &[Server]) {
        wait_for("each member's name and URL", || {
            let list = self.out("member list");
            servers.iter().zip(1..).all(|(server, id)| {
                let name = format!("started, node-{id},");
                let url = format!("http://{}", server.address);
                list.lines()
                    .any(|line| line.contains(&name) && line.contains(&url))
            })
        });
        let health = self.json("endpoint health --cluster");
        assert_eq!([0, 1, 2].map(|at| &health[at]["health"]), [true; 3]);

        let revision = &self.json("put hashed 1")["header"]["revision"];
        let status = self.json("endpoint status");
        for at in 0..3 {
            assert_eq!(
                self.at(&status[at]["Endpoint"]).out("get hashed"),
                "hashed\n1"
            );
        }
        let hashes = self.json(&format!("endpoint hashkv --rev {revision}"));
        let hashes = [0, 1, 2].map(|at| hashes[at]["HashKV"]["hash"].as_u64().expect("a hash"));
        assert_eq!(hashes, [hashes[0]; 3]);

        let id = |at: usize| {
            status[at]["Status"]["header"]["member_id"]
                .as_u64()
                .expect("an id")
        };
        let next = (0..3)
            .map(id)
            .find(|id| status[0]["Status"]["leader"] != *id);
        let next = next.expect("a follower");
        self.out(&format!("move-leader {next:x}"));
        wait_for("the new leader", || {
            let status = self.json("endpoint status");
            (0..3).all(|at| status[at]["Status"]["leader"] == next)
        });
        self.rejects("member remove 7777", "member not found");
    }

    fn maintenance(&self, server: &Server) {
        assert_eq!(self.out("alarm list"), "");
        assert_eq!(self.out("alarm disarm"), "");
        assert_eq!(
            self.out("defrag").matches("Finished defragmenting").count(),
            3
        );
        let file = server.directory.path().join("saved");
        let single = self.at(&server.address.to_string().into());
        single.out(&format!("snapshot save {}", file.display()));
        let saved = std::fs::read(file).expect("it is saved");
        assert!(
            saved.len() > 512 && saved.len() % 512 == 32,
            "blocks, and their SHA-256"
        );
    }

    fn auth(&self) {
        for line in [
            "user add root:secret",
            "user grant-role root root",
            "user add ann:hers",
            "role add reader",
            "role grant-permission reader read k/ --prefix",
            "user grant-role ann reader",
            "auth enable",
        ] {
            self.out(line);
        }
        self.rejects("put k/a 5", "user name is empty");
        self.rejects("--user ann:his get k/a", "authentication failed");
        assert_eq!(self.out("--user ann:hers get k/a"), "k/a\n4");
        self.rejects("--user ann:hers put k/a 5", "permission denied");
        self.rejects("--user ann:hers get hashed", "permission denied");
        self.rejects("--user ann:hers user list", "permission denied");
        assert_eq!(self.out("--user root:secret user list"), "ann\nroot");
        let role = self.out("--user root:secret role get reader");
        assert!(role.contains("[k/, k0) (prefix k/)"), "{role}");
        self.out("--user root:secret auth disable");
        assert_eq!(self.out("put k/a 5"), "OK");
    }
}

async fn check(test: &str, program: PathBuf) {
    let Some(subject) = Program::subject(test) else {
        return;
    };
    let servers = subject.start(3).await;
    let endpoints: Vec<_> = servers
        .iter()
        .map(|server| server.address.to_string())
        .collect();
    let etcdctl = Etcdctl {
        program,
        endpoints: endpoints.join(","),
    };
    etcdctl.keys();
    etcdctl.leases();
    etcdctl.locks_and_elections();
    etcdctl.members(&servers);
    etcdctl.maintenance(&servers[0]);
    // A member checks a user with the state that it has, so a lagging one may not know of the last command.
    etcdctl.at(&endpoints[0].as_str().into()).auth();
}

#[tokio::test]
async fn etcdctl_3_5_works() {
    if let Some(program) = distributed("etcdctl 3.5", "etcdctl") {
        check("etcdctl 3.5", program).await;
    }
}

#[tokio::test]
async fn debians_etcdctl_works() {
    if holdfast_fixtures::left_out() {
        return;
    }
    if Path::new(DEBIANS).is_file() {
        check("etcdctl 3.4", DEBIANS.into()).await
    } else {
        skip("etcdctl 3.4: Debian's etcd-client is not installed")
    }
}
