//! Whole groups, step by step, as etcd's `interaction` scripts have them: this core executes a script's commands,
//! and messages, entries written and applied, terms, votes, commit indexes, roles, logs and progress are compared.

use crate::{
    facts::{
        Facts, Spelling, became, configuration, expected, hard_state, raft_state, soft_state,
        status,
    },
    script::{Command, directory},
    world::{Done, DurableState, ELECTION_TICKS, World, config},
};
use bytes::Bytes;
use holdfast_raft::{Change, Membership, Message, NodeId, SnapshotMeta, Transition};
use std::sync::Arc;

struct Runner {
    world: World,
    spelling: Spelling,
    is_silent: bool,
    /// How this core differs from the script.
    differences: Vec<String>,
    /// How many things were compared.
    compared: usize,
}

impl Runner {
    fn run(commands: &[Command]) -> Runner {
        let mut runner = Runner {
            world: World {
                has_snapshots: true,
                ..World::default()
            },
            spelling: Spelling { base: 0 },
            is_silent: false,
            differences: Vec::new(),
            compared: 0,
        };
        for command in commands {
            runner.execute(command);
        }
        runner
    }

    fn execute(&mut self, command: &Command) {
        let target = || node(&command.words[0]);
        match &command.name[..] {
            "log-level" => self.is_silent = command.words == ["none"],
            "add-nodes" => self.add_nodes(command),
            "campaign" => {
                self.world.campaign(target());
                self.compare(command, Facts::default());
            }
            "propose-conf-change" => self.change(command),
            "transfer-leadership" => {
                let value = |key| node(command.value(key).expect("a node"));
                let to = value("to");
                self.world
                    .call(value("from"), |raft, now| raft.transfer_leader(now, to));
            }
            "propose" => self.world.propose(target(), &command.words[1]),
            "stabilize" => self.stabilize(command),
            "process-ready" => {
                let mut facts = Facts::default();
                for id in nodes(&command.words) {
                    let done = self.world.act(id);
                    self.note(&mut facts, id, &done, &[]);
                }
                self.compare(command, facts);
            }
            "process-append-thread" => {
                let mut facts = Facts::default();
                for id in nodes(&command.words) {
                    let sent = self.world.write(id);
                    let done = Done {
                        sent,
                        ..Done::default()
                    };
                    self.note(&mut facts, id, &done, &[]);
                }
                self.compare(command, facts);
            }
            "deliver-msgs" => self.deliver(command),
            "tick-heartbeat" | "tick-election" => {
                let ticks = if command.name == "tick-election" {
                    ELECTION_TICKS
                } else {
                    1
                };
                for _ in 0..ticks {
                    self.world.tick(target());
                }
                self.compare(command, Facts::default());
            }
            "forget-leader" => {
                self.world
                    .call(target(), |raft, now| raft.forget_leader(now));
            }
            "compact" => {
                let index = command.words[1].parse().expect("an index");
                self.world.compact(target(), index);
                self.compare_log(command, target());
            }
            "set-randomized-election-timeout" => self.set_timeout(command),
            "raft-log" => self.compare_log(command, target()),
            "raft-state" => {
                let rafts = self.world.nodes.values().map(|node| &node.raft);
                let found = rafts.map(raft_state).collect();
                self.compare_lines(command, found);
            }
            "status" => {
                let raft = self.world.raft(target());
                let found = raft.progress().iter();
                let found = found.map(|p| without_own_next(&status(p), raft.id()));
                let found = found.collect();
                let mut command = command.clone();
                for line in &mut command.expected {
                    *line = without_own_next(line, raft.id());
                }
                self.compare_lines(&command, found);
            }
            other => panic!("{}: no such command: {other}", command.location),
        }
    }

    fn add_nodes(&mut self, command: &Command) {
        let count: u64 = command.words[0].parse().expect("a number of nodes");
        let index = command
            .value("index")
            .map_or(0, |index| index.parse().unwrap());
        let membership = Membership {
            voters: command.numbers("voters").unwrap_or_default(),
            learners: command.numbers("learners").unwrap_or_default(),
        };
        if index > 0 {
            self.spelling.base = index;
        }
        self.world.is_async |= command.value("async-storage-writes") == Some("true");
        let first = self.world.nodes.len() as u64 + 1;
        for id in first..first + count {
            let mut config = config(id, membership.clone());
            for (key, values) in &command.options {
                match &key[..] {
                    "voters" | "learners" | "index" | "async-storage-writes" => {}
                    "prevote" => config.pre_vote = values == &["true"],
                    "checkquorum" => config.check_quorum = values == &["true"],
                    "inflight" => config.max_inflight_messages = values[0].parse().unwrap(),
                    other => panic!("{}: no such option: {other}", command.location),
                }
            }
            let snapshot = SnapshotMeta {
                index,
                term: 0,
                membership: Arc::new(membership.clone()),
                joint: None,
            };
            let durable = DurableState {
                snapshot,
                ..DurableState::default()
            };
            self.world.add(config, durable);
        }
    }

    fn change(&mut self, command: &Command) {
        let words = command.input.iter().flat_map(|line| line.split(' '));
        let changes: Vec<Change> = words.map(|word| change(word).expect("a change")).collect();
        let transition = match command.value("transition") {
            Some("explicit") => Transition::Explicit,
            None | Some("auto") => Transition::Auto,
            Some(other) => panic!("{}: no such transition: {other}", command.location),
        };
        let result = self.world.call(node(&command.words[0]), |raft, now| {
            raft.change_group(now, &changes, transition, Bytes::new())
        });
        assert!(result.is_ok(), "{}: {result:?}", command.location);
    }

    fn stabilize(&mut self, command: &Command) {
        let ids = match &command.words[..] {
            [] => self.world.nodes.keys().copied().collect(),
            words => nodes(words),
        };
        let mut noted = Vec::new();
        self.world.stabilize_with(&ids, |id, done, received| {
            noted.push((id, done, received));
        });
        let mut facts = Facts::default();
        for (id, done, received) in noted {
            self.note(&mut facts, id, &done, &received);
        }
        let was_silent = self.is_silent;
        self.is_silent |= command.value("log-level") == Some("none");
        self.compare(command, facts);
        self.is_silent = was_silent;
    }

    fn deliver(&mut self, command: &Command) {
        let mut facts = Facts::default();
        for id in nodes(&command.words) {
            let received = self.world.deliver(id);
            self.note(&mut facts, id, &Done::default(), &received);
        }
        for id in command.numbers("drop").unwrap_or_default() {
            let lost = self.world.take(id);
            self.note(&mut facts, id, &Done::default(), &lost);
        }
        self.compare(command, facts);
    }

    /// The core randomizes its election timeout, so the node's ticks are made as long as necessary.
    fn set_timeout(&mut self, command: &Command) {
        let ticks: u64 = command.value("timeout").unwrap().parse().unwrap();
        let id = node(&command.words[0]);
        let node = self.world.nodes.get_mut(&id).expect("there is such a node");
        let due = node.raft.timeout().expect("it may campaign");
        node.tick = (due - node.now).div_ceil(ticks);
    }

    fn note(&self, facts: &mut Facts, id: NodeId, done: &Done, received: &[Message]) {
        let spell = |messages: &[Message]| -> Vec<String> {
            let lines = messages
                .iter()
                .map(|message| self.spelling.message(message));
            lines.collect()
        };
        facts.sent.extend(spell(&done.sent));
        facts.dequeued.extend(spell(received));
        for (list, entries) in [
            (&mut facts.written, &done.written),
            (&mut facts.applied, &done.applied),
        ] {
            if !entries.is_empty() {
                let lines = entries.iter().map(|entry| self.spelling.entry(entry));
                list.entry(id).or_default().extend(lines);
            }
        }
    }

    // ---- Comparing ----

    fn differs(&mut self, command: &Command, label: &str, expected: &str, found: &str) {
        self.compared += 1;
        if expected != found {
            let Command { location, name, .. } = command;
            let line =
                format!("{location} {name}, {label}:\n  expected {expected}\n  found    {found}");
            self.differences.push(line);
        }
    }

    fn compare(&mut self, command: &Command, mut found: Facts) {
        if self.is_silent || command.expected == ["ok"] {
            return;
        }
        let (mut expected, states) = expected(command);
        expected.sort();
        found.sort();
        let show = |lines: &[String]| format!("{lines:#?}");
        self.differs(command, "sent", &show(&expected.sent), &show(&found.sent));
        self.differs(
            command,
            "taken",
            &show(&expected.dequeued),
            &show(&found.dequeued),
        );
        let show = |lists| format!("{lists:#?}");
        self.differs(
            command,
            "written",
            &show(&expected.written),
            &show(&found.written),
        );
        self.differs(
            command,
            "applied",
            &show(&expected.applied),
            &show(&found.applied),
        );
        for (id, state) in states.hard {
            let found = hard_state(self.world.raft(id));
            self.differs(command, &format!("hard state of {id}"), &state, &found);
        }
        for (id, state) in states.soft {
            let found = soft_state(self.world.raft(id));
            self.differs(command, &format!("soft state of {id}"), &state, &found);
        }
        for (id, state) in states.configurations {
            let found = configuration(self.world.raft(id).configuration());
            self.differs(command, &format!("configuration of {id}"), &state, &found);
        }
        for (id, state) in states.became {
            let found = became(self.world.raft(id));
            self.differs(command, &format!("role of {id}"), &state, &found);
        }
        for (id, index) in states.installed {
            let found = self.world.node(id).durable.snapshot.index;
            self.differs(command, "installed", &index.to_string(), &found.to_string());
        }
    }

    fn compare_log(&mut self, command: &Command, id: NodeId) {
        let entries = self.world.node(id).durable.entries.iter();
        let found = entries.map(|entry| self.spelling.entry(entry)).collect();
        self.compare_lines(command, found);
    }

    fn compare_lines(&mut self, command: &Command, found: Vec<String>) {
        if self.is_silent {
            return assert_eq!(command.expected, ["ok"], "{}", command.location);
        }
        let expected = command.expected.join("\n");
        let found = found.join("\n");
        self.differs(command, "lines", &expected, &found);
    }
}

/// A change as the scripts write it: `v1`, `l2`, `r3`. They also know `u`, which changes nothing.
pub fn change(word: &str) -> Option<Change> {
    let (kind, id) = word.split_at(1);
    let id = node(id);
    Some(match kind {
        "v" => Change::Voter(id),
        "l" => Change::Learner(id),
        "r" => Change::Remove(id),
        "u" => return None,
        _ => panic!("no such change: {word}"),
    })
}

/// A leader's `next` of its own means nothing to anybody: here it is behind the last entry, in the scripts behind the
/// last that was given to the disk.
fn without_own_next(line: &str, own: NodeId) -> String {
    match line.strip_prefix(&format!("{own}: ")) {
        None => line.to_owned(),
        Some(_) => {
            let words = line.split(' ').filter(|word| !word.starts_with("next="));
            words.collect::<Vec<_>>().join(" ")
        }
    }
}

fn node(word: &str) -> NodeId {
    word.parse().expect("a node")
}

fn nodes(words: &[String]) -> Vec<NodeId> {
    words.iter().map(|word| node(word)).collect()
}

#[test]
fn group_behaviour_matches_the_interaction_scripts() {
    let mut run = Vec::new();
    let mut compared = 0;
    let mut differences = Vec::new();
    let scripts = directory("interaction");
    if scripts.is_empty() {
        return;
    }
    for (name, commands) in scripts {
        let runner = Runner::run(&commands);
        println!("run: {name}: {} comparisons", runner.compared);
        assert!(runner.compared > 0, "{name} compares nothing");
        compared += runner.compared;
        differences.extend(runner.differences);
        run.push(name);
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
    assert_eq!(run.len(), 14);
    assert!(compared > 400, "{compared}");
}

/// That the scripts say something is shown by bugs, which make a difference to what they say.
#[test]
fn interaction_scripts_detect_planted_bugs() {
    let name = "async_storage_writes_append_aba_race";
    for mutant in ["vote-before-sync", "acknowledge-before-sync"] {
        let mut scripts = directory("interaction").into_iter();
        let Some((_, commands)) = scripts.find(|(n, _)| n == name) else {
            return;
        };
        let _bug = holdfast_planted::select(Some(mutant));
        let runner = Runner::run(&commands);
        assert!(!runner.differences.is_empty(), "{mutant:?}");
    }
}
