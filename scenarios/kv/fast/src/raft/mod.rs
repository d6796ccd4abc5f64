//! Drives one Raft core with generated inputs, and checks every step against a specification.
//!
//! A cluster rarely reaches a timer's exact deadline, a full window or a stale response in every state. Here the peers are
//! not simulated: they send any message near the core's current state. Timeouts are a few nanoseconds and limits a few
//! bytes, so most steps are at some boundary.

mod election;
mod flow;
mod generator;
mod group;
mod leader;
mod log;
mod model;

use generator::{Generator, Input};
use holdfast_raft::{Body, Config, Event, Output, Raft, Recovered};
use holdfast_sim::{check::Violation, draw::node_rng};
use model::Model;
use std::fmt::Debug;

/// The number of cores that one seed starts.
const EPISODES: u32 = 32;
const STEPS: usize = 250;
/// The number of inputs that a violation lists.
const REPORTED_INPUTS: usize = 6;

type Checked = Result<(), String>;

fn compare<T: PartialEq + Debug>(name: &str, expected: T, actual: T) -> Checked {
    if expected == actual {
        return Ok(());
    }
    Err(format!("{name}: expected {expected:?}, got {actual:?}"))
}

/// Runs the episodes of a seed.
pub(crate) fn check(seed: u64) -> Result<(), Violation> {
    (0..EPISODES).try_for_each(|episode| {
        let mut inputs = Vec::new();
        run(seed, episode, &mut inputs).map_err(|problem| {
            let steps = inputs.len();
            let last = inputs.rchunks(REPORTED_INPUTS).next();
            let last = last.unwrap_or_default();
            let message = format!("episode {episode}, step {steps}: {problem}; after {last:?}");
            Violation::new("raft-specification", message)
        })
    })
}

fn run(seed: u64, episode: u32, inputs: &mut Vec<(u64, Input)>) -> Checked {
    let mut generator = Generator::new(seed, episode);
    let config = generator.config();
    let now = generator.now;
    let start = |config: &Config, recovered| {
        let rng = node_rng(seed, episode, 0, "specification", 0);
        Raft::new(config.clone(), recovered, rng, now)
    };
    let invalid = generator.invalid_config(&config);
    if start(&invalid, Recovered::default()).is_ok() {
        return Err(format!("accepts {invalid:?}"));
    }

    let start = |recovered| start(&config, recovered).map_err(|error| error.to_string());
    let incarnation = incarnation(start(Recovered::default())?, now)?;
    let recovered = generator.recovered();
    let mut raft = start(recovered.clone())?;
    let mut model = Model::new(config.clone(), recovered, incarnation, now);
    let mut options = generator.options();
    for _ in 0..STEPS {
        model.check_step(&mut raft)?;
        let input = options
            .pop()
            .unwrap_or_else(|| generator.input(&model, &raft));
        inputs.push((generator.now, input.clone()));
        model.now = generator.now;
        step(&mut raft, &mut model, input)?;
    }
    model.check_step(&mut raft)
}

/// Returns the random id of a core's start, which only its messages reveal.
fn incarnation(mut raft: Raft, now: u64) -> Result<u64, String> {
    raft.ask_others_first(now, vec![u64::MAX], true);
    raft.handle_timeout(now);
    if let Some(Output::Send(message)) = raft.poll_output()
        && let Body::Ask { incarnation } = message.body
    {
        return Ok(incarnation);
    }
    Err("does not query its peers although its log is empty".into())
}

/// Passes an input to the specification and to the core.
fn step(raft: &mut Raft, model: &mut Model, input: Input) -> Checked {
    let now = model.now;
    model.predict(&input);
    match input {
        Input::Message(message) | Input::Malformed(message) => raft.handle_message(now, message),
        Input::Timeout => raft.handle_timeout(now),
        Input::Persisted(id) => raft.handle_persisted(now, id),
        Input::Applied(index) => raft.handle_applied(now, index),
        Input::KeepCommit => {
            raft.keep_commit();
            // The write is part of the next step.
            raft.handle_applied(now, 0);
        }
        Input::Propose(payloads) => {
            let expected = model.propose(&payloads);
            return compare("result", expected, raft.propose(now, payloads));
        }
        Input::Read(context) => {
            return compare("result", model.read(context), raft.read(now, context));
        }
        Input::Change(changes, transition) => {
            let actual = raft.change_group(now, &changes, transition, Default::default());
            return compare("result", model.change_group(&changes, transition), actual);
        }
        Input::Transfer(to) => raft.transfer_leader(now, to),
        Input::Campaign => raft.campaign(now),
        Input::CampaignSoon => raft.campaign_soon(now),
        Input::ForgetLeader => raft.forget_leader(now),
        Input::Unreachable(peer) => raft.report_unreachable(now, peer),
        Input::Partial(peer) => raft.report_partial(now, peer),
        Input::SnapshotSent(to, status) => raft.report_snapshot(now, to, status),
        Input::SnapshotReceived(meta) => raft.handle_snapshot_received(meta),
        Input::SnapshotTaken(meta) => raft.handle_snapshot_durable(meta),
        Input::SnapshotOffered(meta) => raft.send_other_snapshot(meta),
        Input::Compact(index) => raft.compact(index),
        Input::Evict(index) => raft.evict(index),
        Input::LogRead(read, entries) => raft.handle_log_read(read, entries),
        Input::RestAfter(quiet) => raft.rest_after(now, quiet),
        Input::QueryPeersFirst(others, has_begun) => raft.ask_others_first(now, others, has_begun),
        Input::ClusterMembers(members) => raft.note_cluster_members(members),
    }
    Ok(())
}

impl Model {
    /// Drains the core's outputs, and checks them and its state. The order of the outputs is checked in clusters.
    fn check_step(&mut self, raft: &mut Raft) -> Checked {
        let is_promise = |body: &Body| {
            matches!(
                body,
                Body::Appended { .. } | Body::AppendRejected { .. } | Body::VoteReply { .. }
            )
        };
        self.expect_applied();
        let mut write = None;
        let mut has_promised = false;
        let mut wants_snapshot = false;
        let mut actual = Vec::new();
        while let Some(output) = raft.poll_output() {
            match output {
                Output::Persist(mut persist) if write.is_none() => {
                    if let Some(delayed) = persist
                        .after
                        .iter()
                        .find(|message| !is_promise(&message.body))
                    {
                        return Err(format!("delays {delayed:?} until a write is durable"));
                    }
                    actual.extend(persist.after.drain(..).map(Output::Send));
                    write = Some(persist);
                }
                Output::Send(message) => {
                    has_promised |= is_promise(&message.body);
                    if !self.check_replication(&message)? {
                        actual.push(Output::Send(message));
                    }
                }
                Output::Event(Event::SnapshotWanted) => wants_snapshot = true,
                Output::Event(Event::Leader { leader, .. }) => self.reported_leader = leader,
                Output::Event(Event::Role { .. } | Event::Commit { .. }) => {}
                other => actual.push(other),
            }
        }
        while let Some(read) = raft.poll_log_read() {
            self.check_log_read(read)?;
        }

        for expected in self.expected.drain(..) {
            match actual.iter().position(|output| *output == expected) {
                Some(at) => drop(actual.swap_remove(at)),
                None => return Err(format!("expected {expected:?}, got {actual:?}")),
            }
        }
        compare("further output", None, actual.first())?;
        self.log
            .check_write(write, (self.term, self.vote), self.own_vote.take())?;
        if has_promised && !self.log.writes.is_empty() {
            return Err("responds before its writes are durable".into());
        }
        self.check_state(raft)?;
        self.check_followers(raft, wants_snapshot)?;
        self.log.check(raft)
    }
}
