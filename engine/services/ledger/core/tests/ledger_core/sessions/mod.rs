//! Recorded requests with the answers of TigerBeetle, played against the ledger.

mod request;
mod text;

use holdfast_ledger::{Ledger, Memory};
use request::{Request, Response, execute};
use serde_json::Value;
use std::collections::BTreeMap;
use text::{read_request, write_response};

/// The nanoseconds between two requests. Imports need gaps for times of their own.
const PAUSE: u64 = 1_000_000;

/// A ledger, its clock, and the times that a session gives names to.
struct Player {
    ledger: Ledger<Memory>,
    clock: u64,
    times: BTreeMap<String, u64>,
}

impl Player {
    fn wait(&mut self, milliseconds: u64) {
        self.clock += milliseconds * 1_000_000;
        while self
            .ledger
            .next_expiry()
            .is_some_and(|due| due <= self.clock)
        {
            assert!(self.ledger.expire(self.clock) > 0, "something is due");
        }
    }

    fn play(&mut self, request: &Request) -> Response {
        self.clock += PAUSE;
        execute(&mut self.ledger, self.clock, request)
    }

    /// Gives the times in an answer the names that the session has for them.
    fn rename(&mut self, got: &mut Value, want: &Value) {
        let Some(fields) = got.as_object_mut() else {
            return;
        };
        for (name, value) in fields
            .iter_mut()
            .filter(|(name, _)| name.ends_with("timestamp"))
        {
            let time = value.as_u64().expect("a time is a number");
            let Some(label) = want[name].as_str() else {
                continue;
            };
            if *self.times.entry(label.to_owned()).or_insert(time) == time {
                *value = label.into();
            }
        }
    }
}

/// Plays a session. Returns the number of requests, and what was not as recorded.
fn play(session: &str) -> (usize, Vec<String>) {
    let mut requests = 0;
    let mut differences = Vec::new();
    let mut player = Player {
        ledger: Ledger::new(Memory::default()),
        clock: 1_700_000_000_000_000_000,
        times: BTreeMap::new(),
    };
    for (number, line) in session.lines().enumerate() {
        let line: Value = serde_json::from_str(line).expect("a line is JSON");
        if let Some(milliseconds) = line["wait_ms"].as_u64() {
            player.wait(milliseconds);
        }
        if let Some((request, want)) = read_request(&line, &player.times) {
            requests += 1;
            let mut got = write_response(&player.play(&request));
            for (got, want) in got.iter_mut().zip(want) {
                player.rename(got, want);
            }
            if got != *want {
                let got = Value::from(got);
                let want = Value::from(want.clone());
                differences.push(format!(
                    "line {}:\nexpected {want}\ngot      {got}",
                    number + 1
                ));
            }
        }
    }
    let number = |name: &str| name[1..].parse::<u32>().expect("a number");
    let mut times: Vec<_> = player
        .times
        .iter()
        .map(|(name, time)| (number(name), time))
        .collect();
    times.sort();
    if !times.is_sorted_by(|a, b| a.1 < b.1) {
        differences.push("the times are not in the recorded order".into());
    }
    (requests, differences)
}

#[test]
#[allow(clippy::disallowed_methods, reason = "the sessions are files")]
fn responses_are_as_recorded() {
    let Some(directory) = holdfast_fixtures::public("ledger-sessions") else {
        return;
    };
    let files = std::fs::read_dir(directory).expect("a folder");
    let mut files: Vec<_> = files.map(|file| file.expect("a file").path()).collect();
    files.retain(|file| file.extension().is_some_and(|kind| kind == "jsonl"));
    files.sort();
    let mut requests = 0;
    let mut failures = String::new();
    for file in &files {
        let session = std::fs::read_to_string(file).expect("a text");
        let (played, differences) = play(&session);
        requests += played;
        for difference in differences {
            failures += &format!("{}, {difference}\n", file.display());
        }
    }
    assert!(failures.is_empty(), "{failures}");
    assert!(
        requests > 400,
        "only {requests} requests in {} sessions",
        files.len()
    );
    println!("{} sessions, {requests} requests", files.len());
}
