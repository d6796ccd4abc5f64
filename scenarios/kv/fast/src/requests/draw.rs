//! Generates requests with boundary values for keys, values, limits and revisions.

use super::{Position, Request};
use bytes::Bytes;
use holdfast_kv_core::{
    Compare, CompareWith, Comparison, Delete, KeyRange, KvCommand, Put, RangeRead, Step, Txn,
};
use holdfast_replica::MAX_CACHED_OUTCOME;
use holdfast_replica_harness::settings::{Chosen, Lengths};
use holdfast_sim::{
    draw::{Domain, SeededRng},
    plan::Plan,
};

/// Keys that are prefixes and successors of each other, with bytes that commonly expose ordering bugs.
const KEYS: [&[u8]; 10] = [
    b"a",
    b"b",
    b"ab",
    b"a\0",
    b"\xff",
    b"a\xff",
    b"\0",
    b"c",
    b"\xff\xff",
    b"b/",
];
/// Short values, few enough that comparisons often match.
const VALUES: [&[u8]; 5] = [b"", b"x", b"y", b"xy", b"\0"];
/// The entity of [`Domain::Workload`] used to generate the request mix.
const MIX: u64 = 1 << 45;

/// The request mix of one seed.
#[derive(Clone)]
pub(super) struct RequestMix {
    /// The number of [`KEYS`] in use.
    keys: usize,
    /// The request kinds, each repeated according to its weight.
    kinds: Vec<Kind>,
    /// The fraction of long values.
    long: f64,
    /// Long values have a length close to one of these.
    edges: Vec<usize>,
}

#[derive(Clone, Copy)]
enum Kind {
    Put,
    Delete,
    Txn,
    Compact,
    Range,
    Watch,
}

impl RequestMix {
    pub fn new(plan: &Plan, chosen: &Chosen) -> Self {
        let mut rng = SeededRng::new(plan.seed, Domain::Workload, MIX);
        // Each client must write and read after the last fault.
        let mut kinds = [Kind::Put, Kind::Range].repeat(8);
        kinds.push(Kind::Compact);
        for kind in [Kind::Delete, Kind::Txn, Kind::Txn, Kind::Watch] {
            kinds.extend([kind].repeat(*rng.pick(&[0, 2, 6])));
        }
        let mut edges = vec![128, 512, chosen.settings.max_command_bytes.min(4_096)];
        if chosen.lengths == Lengths::LONG {
            edges = vec![
                MAX_CACHED_OUTCOME / 2,
                MAX_CACHED_OUTCOME,
                2 * MAX_CACHED_OUTCOME,
            ];
        }
        RequestMix {
            keys: rng.range(2, KEYS.len() as u64 + 1) as usize,
            kinds,
            long: 2.0 * chosen.lengths.share,
            edges,
        }
    }
}

/// Generates one request. It has its own random stream, so omitting the request does not change any other.
pub(super) struct RequestGenerator<'a> {
    mix: &'a RequestMix,
    at: Position,
    rng: SeededRng,
}

impl<'a> RequestGenerator<'a> {
    pub fn new(mix: &'a RequestMix, at: Position, seed: u64) -> Self {
        RequestGenerator {
            mix,
            at,
            rng: SeededRng::new(seed, Domain::Workload, 0),
        }
    }

    pub fn request(&mut self) -> Request {
        let command = match *self.rng.pick(&self.mix.kinds) {
            Kind::Put => KvCommand::Put(self.put()),
            Kind::Delete => KvCommand::Delete(self.delete()),
            Kind::Compact => KvCommand::Compact {
                revision: self.revision(),
            },
            Kind::Txn => KvCommand::Txn(Txn {
                compare: self.up_to(2, Self::compare),
                success: self.up_to(3, Self::step),
                failure: self.up_to(3, Self::step),
            }),
            Kind::Range => {
                let keys = self.range();
                let limit = self.limit();
                let revision = self.rng.chance(0.5).then(|| self.revision());
                return Request::Range {
                    keys,
                    revision,
                    limit,
                };
            }
            Kind::Watch => {
                let keys = self.range();
                let from = self.revision();
                let limit = self.limit().max(1);
                return Request::Watch { keys, from, limit };
            }
        };
        Request::Command(command.encode())
    }

    fn up_to<T>(&mut self, max: u64, draw: fn(&mut Self) -> T) -> Vec<T> {
        (0..self.rng.range(0, max + 1))
            .map(|_| draw(self))
            .collect()
    }

    fn key(&mut self) -> Bytes {
        if self.rng.chance(0.01) {
            Bytes::new()
        } else {
            Bytes::from_static(self.rng.pick::<&[u8]>(&KEYS[..self.mix.keys]))
        }
    }

    fn value(&mut self) -> Bytes {
        // Always generate both, so that a plan with only short values has otherwise identical requests.
        let short = Bytes::from_static(self.rng.pick::<&[u8]>(&VALUES));
        let length = self.rng.pick(&self.mix.edges) + 2 - self.rng.magnitude(1, 100) as usize;
        if self.rng.unit() < self.mix.long {
            vec![length as u8; length].into()
        } else {
            short
        }
    }

    fn range(&mut self) -> KeyRange {
        match self.rng.range(0, 6) {
            0 | 1 => KeyRange::key(self.key()),
            2 => KeyRange::between(self.key(), self.key()),
            3 => KeyRange::from(self.key()),
            4 => KeyRange::prefix(self.key()),
            _ => KeyRange::all(),
        }
    }

    fn limit(&mut self) -> usize {
        *self.rng.pick(&[0, 1, 2, 3, 20, 20])
    }

    /// Returns a revision close to the newest or the oldest one, on either side.
    fn revision(&mut self) -> u64 {
        let edge = *self
            .rng
            .pick(&[self.at.newest, self.at.newest, self.at.oldest]);
        edge.saturating_add_signed(*self.rng.pick(&[-9, -3, -2, -1, -1, 0, 0, 0, 1, 3]))
    }

    fn put(&mut self) -> Put {
        Put {
            key: self.key(),
            value: self.value(),
            return_previous: self.rng.chance(0.5),
        }
    }

    fn delete(&mut self) -> Delete {
        Delete {
            keys: self.range(),
            return_previous: self.rng.chance(0.5),
        }
    }

    fn step(&mut self) -> Step {
        match self.rng.range(0, 5) {
            0 | 1 => Step::Put(self.put()),
            2 => Step::Delete(self.delete()),
            _ => Step::Range(RangeRead {
                keys: self.range(),
                limit: self.limit() as u64,
            }),
        }
    }

    fn compare(&mut self) -> Compare {
        use Comparison::{Equal, Greater, Less, NotEqual};
        let with = match self.rng.range(0, 6) {
            0 => CompareWith::CreateRevision(0),
            1 => CompareWith::CreateRevision(self.revision()),
            2 => CompareWith::ModRevision(self.revision()),
            3 => CompareWith::Version(self.rng.range(0, 4)),
            _ => CompareWith::Value(self.value()),
        };
        Compare {
            key: self.key(),
            comparison: *self.rng.pick(&[Equal, NotEqual, Greater, Less]),
            with,
        }
    }
}
