//! Clients that use the store's whole API, and a model that checks every response.
//!
//! The clients send transactions with both branches, delete ranges, read and watch past and future revisions, and send
//! invalid requests. The [`Model`] applies the committed log alongside the store. A response is correct if it matches
//! the model at some point between call and return.

mod draw;
mod words;

use super::workload;
use crate::replicas::Workload;
use bytes::Bytes;
use draw::{RequestGenerator, RequestMix};
use holdfast_kv_core::{
    Events, KeyRange, Kv, KvCommand, KvError, KvOutcome, RangeLimits, RangeResult,
    model::{Model, agree, in_range, limited},
};
use holdfast_raft::Entry;
use holdfast_replica::{Consistency, Envelope, Outcome, Target};
use holdfast_replica_harness::settings::Chosen;
use holdfast_sim::{
    check::Violation,
    draw::{Domain, SeededRng},
    plan::Plan,
};
use std::collections::BTreeMap;

/// A client request.
#[derive(Clone, Debug, Hash)]
pub enum Request {
    /// An encoded [`KvCommand`].
    Command(Bytes),
    /// A linearizable read, at a given revision or the current one.
    Range {
        keys: KeyRange,
        revision: Option<u64>,
        limit: usize,
    },
    /// One page of a watch, which any replica may serve from its local state.
    Watch {
        keys: KeyRange,
        from: u64,
        limit: usize,
    },
}

/// The response to a [`Request`].
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Reply {
    Outcome(KvOutcome),
    Range(Position, Result<RangeResult, KvError>),
    Watch(Position, Result<Events, KvError>),
}

/// The range of revisions that a store holds. Neither bound decreases as the log is applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Position {
    newest: u64,
    oldest: u64,
}

#[derive(Clone)]
struct Client {
    rng: SeededRng,
    has_session: bool,
    /// The number of commands that had been applied when the client's call started.
    called_after: usize,
}

/// The workload.
#[derive(Clone)]
pub struct Requests {
    mix: RequestMix,
    clients: Vec<Client>,
    mean_pause: u64,
    model: Model,
    /// The applied commands in order, with their outcomes.
    log: Vec<(Bytes, KvOutcome)>,
    /// The position before the first command, and after each.
    positions: Vec<Position>,
    /// The number of calls of each command that have not been applied yet.
    open: BTreeMap<Bytes, u32>,
}

impl Requests {
    pub fn new(plan: &Plan, chosen: &Chosen, mean_pause: u64) -> Self {
        let client = |number: u32| {
            let mut rng = SeededRng::new(plan.seed, Domain::Workload, number.into());
            Client {
                has_session: rng.chance(chosen.sessions),
                rng,
                called_after: 0,
            }
        };
        Requests {
            mix: RequestMix::new(plan, chosen),
            clients: (0..chosen.clients).map(client).collect(),
            mean_pause,
            model: Model::default(),
            log: Vec::new(),
            positions: vec![Position {
                newest: 1,
                oldest: 1,
            }],
            open: BTreeMap::new(),
        }
    }

    fn position(&self) -> Position {
        Position {
            newest: self.model.revision(),
            oldest: self.model.compacted(),
        }
    }

    /// Returns the model's result for a range read at a position.
    fn range(
        &self,
        at: Position,
        keys: &KeyRange,
        requested: u64,
        limit: usize,
    ) -> Result<RangeResult, KvError> {
        at.keeps(requested)?;
        let map = self
            .model
            .ever_at(requested)
            .filter(|_| requested <= at.newest);
        let map = map.ok_or(KvError::Future {
            requested,
            revision: at.newest,
        })?;
        Ok(limited(in_range(map, keys), limit))
    }

    /// Returns the model's result for a watch at a position.
    fn watch(
        &self,
        at: Position,
        keys: &KeyRange,
        from: u64,
        limit: usize,
    ) -> Result<Events, KvError> {
        at.keeps(from)?;
        let mut revisions = Vec::new();
        let mut next = from;
        let mut count = 0;
        while next <= at.newest && count < limit {
            let events = self.model.events_at(keys, next);
            count += events.len();
            if !events.is_empty() {
                revisions.push((next, events));
            }
            next += 1;
        }
        Ok(Events { revisions, next })
    }

    /// Returns the reason why a reply is wrong, if it is, for a call that started after `after` commands.
    fn fault(&self, request: &Request, reply: &Reply, after: usize) -> Option<String> {
        let (at, after, expected) = match (request, reply) {
            (Request::Command(command), Reply::Outcome(outcome)) => {
                let is_there = self.log[after..]
                    .iter()
                    .any(|done| (&done.0, &done.1) == (command, outcome));
                return (!is_there).then(|| "no log entry since the call has this outcome".into());
            }
            (
                Request::Range {
                    keys,
                    revision,
                    limit,
                },
                Reply::Range(at, _),
            ) => {
                let found = self.range(*at, keys, revision.unwrap_or(at.newest), *limit);
                (at, after, Reply::Range(*at, found))
            }
            (Request::Watch { keys, from, limit }, Reply::Watch(at, _)) => (
                at,
                0,
                Reply::Watch(*at, self.watch(*at, keys, *from, *limit)),
            ),
            _ => return Some("the response does not match the request".into()),
        };
        if self.positions[after..].binary_search(at).is_err() {
            let Position { newest, oldest } = at;
            return Some(format!(
                "the store did not hold revisions {oldest} to {newest} at that time"
            ));
        }
        (*reply != expected).then(|| format!("the model expects {expected}"))
    }
}

impl Position {
    fn keeps(self, requested: u64) -> Result<(), KvError> {
        if requested < self.oldest {
            Err(KvError::Compacted {
                requested,
                compact_revision: self.oldest,
            })
        } else {
            Ok(())
        }
    }
}

impl Workload for Requests {
    type Machine = Kv;
    type Call = Request;
    type Response = Reply;

    fn call(&mut self, client: u32) -> Request {
        let at = self.position();
        let client = &mut self.clients[client as usize];
        client.called_after = self.log.len();
        let request = RequestGenerator::new(&self.mix, at, client.rng.bits()).request();
        if let Request::Command(command) = &request {
            *self.open.entry(command.clone()).or_default() += 1;
        }
        request
    }

    fn healed(&mut self) {}

    fn closing(&mut self, _client: u32) -> Option<Request> {
        None
    }

    fn pause(&mut self, client: u32) -> u64 {
        self.clients[client as usize]
            .rng
            .exponential(self.mean_pause)
    }

    fn has_session(&self, client: u32) -> bool {
        self.clients[client as usize].has_session
    }

    fn command(&self, call: &Request) -> Option<Bytes> {
        match call {
            Request::Command(command) => Some(command.clone()),
            _ => None,
        }
    }

    fn is_command(&self, call: &Request) -> bool {
        matches!(call, Request::Command(_))
    }

    fn consistency(&self, call: &Request) -> Consistency {
        match call {
            Request::Watch { .. } => Consistency::Stale,
            _ => Consistency::Linearizable,
        }
    }

    fn committed(&mut self, _machine: &Kv) {}

    fn read(&self, kv: &Kv, call: &Request) -> Reply {
        let at = Position {
            newest: kv.revision(),
            oldest: kv.compact_revision(),
        };
        match call {
            Request::Range {
                keys,
                revision,
                limit,
            } => {
                let limits = RangeLimits {
                    keys: *limit,
                    ..RangeLimits::NONE
                };
                Reply::Range(at, kv.range(keys, *revision, limits))
            }
            Request::Watch { keys, from, limit } => {
                Reply::Watch(at, kv.events(keys, *from, *limit))
            }
            Request::Command(_) => unreachable!("a command is not a read"),
        }
    }

    fn response(&self, _call: &Request, outcome: &Outcome) -> Option<Reply> {
        workload::outcome(outcome).map(Reply::Outcome)
    }

    fn check_applied(&mut self, entry: &Entry, outcome: &[u8]) -> Result<(), Violation> {
        let envelope = Envelope::decode(&entry.payload).expect("it was applied");
        if !matches!(envelope.target, Target::Memory(_)) {
            return Ok(());
        }
        let payload = envelope.payload;
        let request = Request::Command(payload.clone());
        let Some(open @ 1..) = self.open.get_mut(&payload) else {
            let message = format!("{request} was applied more often than it was called");
            return Err(Violation::new("exactly-once", message));
        };
        *open -= 1;
        let expected = self
            .model
            .execute(&KvCommand::decode(&payload).expect("a client made it"));
        let outcome = KvOutcome::decode(outcome).expect("the store made it");
        if !agree(&outcome, &expected) {
            let outcome = Reply::Outcome(outcome);
            let expected = Reply::Outcome(expected);
            return Err(Violation::new(
                "model",
                format!("{request} -> {outcome}; the model expects {expected}"),
            ));
        }
        self.log.push((payload, outcome));
        self.positions.push(self.position());
        Ok(())
    }

    fn check_response(&self, client: u32, call: &Request, reply: &Reply) -> Result<(), Violation> {
        match self.fault(call, reply, self.clients[client as usize].called_after) {
            Some(reason) => Err(Violation::new(
                "model",
                format!("{call} -> {reply}; {reason}"),
            )),
            None => Ok(()),
        }
    }

    fn learn(&mut self, _client: u32, _call: &Request, _reply: &Reply) {}
}
