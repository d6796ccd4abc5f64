//! A model of session eviction. A cluster's clients never fill the session table, so some seeds fill one directly.

use bytes::Bytes;
use holdfast_replica::{
    MAX_CACHED_OUTCOME, MAX_SESSION_BYTES, MAX_SESSIONS, Session, Sessions, Verdict,
};
use holdfast_sim::{
    check::Violation,
    draw::{Domain, SeededRng},
};
use std::collections::BTreeMap;

/// The [`Domain::Workload`] entity of this check's RNG stream.
const ENTITY: u64 = 1 << 44;
/// The bytes that a session counts for, besides its outcome.
const OVERHEAD: u64 = 128;
/// The number of commands after the first eviction.
const COMMANDS_WHEN_FULL: u32 = 2_000;

/// A client and its last applied command.
#[derive(Clone, Copy)]
struct Client {
    session: Session,
    index: u64,
    outcome_bytes: usize,
}

impl Client {
    fn retained_bytes(&self) -> Option<usize> {
        Some(self.outcome_bytes).filter(|bytes| *bytes <= MAX_CACHED_OUTCOME)
    }

    fn size(&self) -> u64 {
        OVERHEAD + self.retained_bytes().unwrap_or(0) as u64
    }
}

#[derive(Default)]
struct Model {
    /// The clients that the table must know, by the index of their last command.
    live: BTreeMap<u64, Client>,
    /// The clients that it must have evicted, in that order.
    evicted: Vec<Client>,
    bytes: u64,
}

impl Model {
    fn add(&mut self, client: Client, previous: Option<Client>) {
        if let Some(previous) = previous {
            self.live.remove(&previous.index);
            self.bytes -= previous.size();
        }
        self.live.insert(client.index, client);
        self.bytes += client.size();
        while self.live.len() > MAX_SESSIONS || self.bytes > MAX_SESSION_BYTES {
            let (_, oldest) = self.live.pop_first().expect("the table is over its limit");
            self.bytes -= oldest.size();
            self.evicted.push(oldest);
        }
    }

    /// Draws the first command of a new session, which starts near the last eviction once there is one.
    fn open(&self, index: u64, rng: &mut SeededRng) -> (Session, Verdict) {
        let horizon = self.evicted.last().map_or(0, |client| client.index);
        let start = match horizon {
            0 => *rng.pick(&[0, index - 1]),
            _ => *rng.pick(&[index - 1, index, horizon, horizon - 1]),
        };
        let session = Session {
            client: (u128::from(start) << 64) | u128::from(index),
            sequence: 1,
        };
        if (horizon..index).contains(&start) {
            (session, Verdict::New)
        } else {
            (session, Verdict::Unknown)
        }
    }
}

/// In some seeds, fills a table to one of its limits. It must evict the least recently used sessions, and never accept a
/// command of an evicted one.
pub(crate) fn check(seed: u64) -> Result<(), Violation> {
    let mut rng = SeededRng::new(seed, Domain::Workload, ENTITY);
    let outcome_sizes: &[usize] = match rng.range(0, 64) {
        0 => &[0, 8],
        1..6 => &[
            MAX_CACHED_OUTCOME - 1,
            MAX_CACHED_OUTCOME,
            MAX_CACHED_OUTCOME + 1,
        ],
        _ => return Ok(()),
    };
    let zeros = Bytes::from(vec![0; MAX_CACHED_OUTCOME + 1]);
    let mut table = Sessions::default();
    let mut model = Model::default();

    let mut index = 0;
    let mut remaining = COMMANDS_WHEN_FULL;
    while remaining > 0 {
        index += 1;
        remaining -= u32::from(!model.evicted.is_empty());
        // The oldest sessions are the most likely to be used again, because they are the next to be evicted.
        let skipped = rng.magnitude(1, 16) as usize - 1;
        let live = model.live.values().nth(skipped).copied();
        let evicted = model.evicted.iter().rev().nth(skipped).copied();
        let mut previous = None;
        let (session, expected) = match (rng.range(0, 8), live, evicted) {
            (0, Some(client), _) => {
                let outcome = client.retained_bytes().map(|bytes| zeros.slice(..bytes));
                let verdict = outcome.map_or(Verdict::OutcomeNotKept, Verdict::Duplicate);
                (client.session, verdict)
            }
            (1, Some(mut client), _) => {
                previous = live;
                client.session.sequence += 1;
                (client.session, Verdict::New)
            }
            // Repeating its first command would apply that twice.
            (2, _, Some(mut client)) => {
                client.session.sequence = rng.range(1, client.session.sequence + 2);
                (client.session, Verdict::Unknown)
            }
            _ => model.open(index, &mut rng),
        };

        let actual = table.check(session, b"command", index);
        if actual != expected || table.len() != model.live.len() {
            let expected = format!("{expected:?}");
            let actual = format!("{actual:?}");
            let message = format!(
                "{session:?} at entry {index}, after {} evictions: expected {expected:.40} and {} sessions, got {actual:.40} and {}",
                model.evicted.len(),
                model.live.len(),
                table.len()
            );
            return Err(Violation::new("session-eviction", message));
        }
        if expected == Verdict::New {
            let outcome_bytes = *rng.pick(outcome_sizes);
            table.record(session, b"command", index, &zeros.slice(..outcome_bytes));
            let client = Client {
                session,
                index,
                outcome_bytes,
            };
            model.add(client, previous);
        }
    }
    Ok(())
}
