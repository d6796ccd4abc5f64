//! What the clients of `raft-kv` ask: puts, gets, compare-and-sets, deletes and range reads over a handful of keys, so
//! that operations meet; and the translation between that and what the store speaks.

use bytes::Bytes;
use holdfast_kv::{
    Compare, CompareWith, Comparison, Delete, KeyRange, KeyValue, Kv, KvCommand, KvOutcome, Put,
    RangeLimits, Step, StepOutcome, Txn,
};
use holdfast_replica::Outcome;
use holdfast_sim::{
    check::kv::{Answer, Body, Call, Change, Found, Key, Value},
    draw::{Domain, Draws},
};
use std::collections::BTreeMap;

/// Digits of a key, and of a value. Every call of every client in every seed is written and read in this form, so none
/// of the four functions below formats or allocates more than it must.
const KEY_DIGITS: usize = 4;
const VALUE_DIGITS: usize = 16;
/// A value's number divided by this is its length in bytes, when it is longer than its digits.
const LENGTH_UNIT: Value = 1_000_000_000;
/// The share of long values that are as long as a client may make them.
const LONGEST_VALUES: f64 = 1.0 / 16.0;
/// Whatever reads and writes in pieces has a power of two for the size of a piece; lengths just below one matter, by as
/// much as headers and padding add.
const SMALLEST_PIECE: u64 = 512;
const AROUND_A_PIECE: u64 = 640;
/// What is added to a client's number for the entity of [`Domain::Workload`] that draws lengths.
const LENGTHS: u64 = 1 << 35;
/// The same for the one that draws transactions.
const TRANSACTIONS: u64 = 1 << 39;

/// How long values are.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Lengths {
    /// The share of values that are longer than their digits.
    pub share: f64,
    /// The length of most of these at most.
    pub most: u64,
    /// The length of a few of them at most.
    pub longest: u64,
}

impl Lengths {
    /// Short values, and now and then a few kilobytes.
    pub const SHORT: Lengths = Lengths {
        share: 1.0 / 100.0,
        most: 4 << 10,
        longest: 4 << 10,
    };
    /// Documents and pictures among them.
    pub const LONG: Lengths = Lengths {
        share: 1.0 / 16.0,
        most: 60 << 10,
        longest: 1 << 20,
    };
}

/// The bytes of a key: `key-0007`.
pub fn key_bytes(key: Key) -> Bytes {
    let mut bytes = *b"key-0000";
    write_digits(u64::from(key), &mut bytes[4..]);
    Bytes::copy_from_slice(&bytes)
}

/// The key of some bytes; `None` for one that no client of this scenario writes.
pub fn key_number(bytes: &[u8]) -> Option<Key> {
    let digits = bytes.strip_prefix(b"key-")?;
    let key = read_digits(digits).filter(|_| digits.len() == KEY_DIGITS)?;
    Key::try_from(key).ok()
}

/// The bytes of a value: its number in decimal, and as much filling as the number asks for.
pub fn value_bytes(value: Value) -> Bytes {
    let mut digits = [0; VALUE_DIGITS];
    write_digits(value, &mut digits);
    let length = value_length(value);
    if length == VALUE_DIGITS {
        return Bytes::copy_from_slice(&digits);
    }
    let mut bytes = Vec::with_capacity(length);
    bytes.extend_from_slice(&digits);
    bytes.resize(length, filling(value));
    Bytes::from(bytes)
}

/// The value of some bytes; `None` unless every byte is there and is right.
pub fn value_number(bytes: &[u8]) -> Option<Value> {
    let (digits, rest) = bytes.split_at_checked(VALUE_DIGITS)?;
    let value = read_digits(digits)?;
    let is_whole = bytes.len() == value_length(value);
    // Without an early exit, this loop takes many bytes at a time.
    let wrong = rest
        .iter()
        .fold(0, |wrong, byte| wrong | (byte ^ filling(value)));
    (is_whole && wrong == 0).then_some(value)
}

fn value_length(value: Value) -> usize {
    VALUE_DIGITS.max((value / LENGTH_UNIT) as usize)
}

fn filling(value: Value) -> u8 {
    b'a' + (value % 26) as u8
}

fn write_digits(mut number: u64, digits: &mut [u8]) {
    for digit in digits.iter_mut().rev() {
        *digit = b'0' + (number % 10) as u8;
        number /= 10;
    }
    assert_eq!(number, 0, "the number must fit in the digits");
}

fn read_digits(digits: &[u8]) -> Option<u64> {
    digits.iter().try_fold(0, |number, digit| {
        let digit = digit.wrapping_sub(b'0');
        (digit < 10).then(|| number * 10 + u64::from(digit))
    })
}

/// Draws one client's calls. Values are unique over all clients; compare-and-sets expect what the client last saw.
#[derive(Clone, Debug)]
pub struct Generator {
    client: u32,
    keys: u32,
    written: u64,
    seen: BTreeMap<Key, u64>,
    draws: Draws,
    /// Draws lengths.
    tape: Draws,
    lengths: Lengths,
    /// Draws which puts are transactions of several keys.
    transactions: Draws,
    has_transactions: bool,
}

impl Generator {
    /// The calls of `client`, over keys `0..keys`.
    pub fn new(seed: u64, client: u32, keys: u32) -> Self {
        Generator {
            client,
            keys,
            written: 0,
            seen: BTreeMap::new(),
            draws: Draws::new(seed, Domain::Workload, u64::from(client)),
            tape: Draws::new(seed, Domain::Workload, u64::from(client) + LENGTHS),
            lengths: Lengths::SHORT,
            transactions: Draws::new(seed, Domain::Workload, u64::from(client) + TRANSACTIONS),
            has_transactions: false,
        }
    }

    /// The same with transactions that put several keys, if `has_some`.
    pub fn with_transactions(self, has_some: bool) -> Self {
        Generator {
            has_transactions: has_some,
            ..self
        }
    }

    /// The same with values of these lengths.
    pub fn with_lengths(self, lengths: Lengths) -> Self {
        assert!(
            lengths.longest < LENGTH_UNIT,
            "the length is too large to encode in a value"
        );
        Generator { lengths, ..self }
    }

    /// The next call.
    pub fn call(&mut self) -> Call {
        let key = self.draws.range(0, u64::from(self.keys)) as Key;
        match self.draws.range(0, 100) {
            0..35 => self.put(key),
            35..65 => Call::Get { key },
            65..85 => Call::CompareAndSet {
                key,
                expected: self.seen.get(&key).copied().unwrap_or(0),
                value: self.value(),
            },
            85..90 => Call::Delete { key },
            _ => {
                let to = key + 1 + self.draws.range(0, u64::from(self.keys)) as Key;
                Call::Range { from: key, to }
            }
        }
    }

    /// One key is put, or all from there to another one.
    fn put(&mut self, key: Key) -> Call {
        let value = self.value();
        let left = u64::from(self.keys - key);
        let more = match self.has_transactions && self.transactions.chance(0.3) {
            true => self.transactions.range(0, left),
            false => 0,
        };
        if more == 0 {
            return Call::Put { key, value };
        }
        let others = (0..more).map(|_| self.short_value());
        let values = std::iter::once(value).chain(others).collect();
        Call::PutMany { from: key, values }
    }

    fn value(&mut self) -> Value {
        self.length() * LENGTH_UNIT + self.short_value()
    }

    fn short_value(&mut self) -> Value {
        self.written += 1;
        u64::from(self.client + 1) * 1_000_000 + self.written
    }

    /// The length of the next value; 0 for one of digits alone.
    fn length(&mut self) -> u64 {
        let lengths = self.lengths;
        if !self.tape.chance(lengths.share) {
            return 0;
        }
        let longest = match self.tape.chance(LONGEST_VALUES) {
            true => lengths.longest,
            false => lengths.most,
        };
        let length = self.tape.magnitude(VALUE_DIGITS as u64 + 1, longest);
        if length <= SMALLEST_PIECE || self.tape.chance(0.5) {
            return length;
        }
        let piece = 1 << length.ilog2();
        piece - self.tape.range(0, AROUND_A_PIECE.min(piece / 2))
    }

    /// Nanoseconds to wait before the next call, `mean` on average.
    pub fn pause(&mut self, mean: u64) -> u64 {
        self.draws.exponential(mean)
    }

    /// Learns from an answer what to expect next time.
    pub fn learn(&mut self, call: &Call, answer: &Answer) {
        match (call, &answer.body) {
            (Call::Put { key, .. }, Body::Put)
            | (Call::CompareAndSet { key, .. }, Body::CompareAndSet(true)) => {
                self.seen.insert(*key, answer.revision);
            }
            (Call::PutMany { .. }, Body::Put) => {
                let puts = call.puts().map(|(key, _)| (key, answer.revision));
                self.seen.extend(puts);
            }
            (Call::Delete { key }, Body::Deleted(_)) => {
                self.seen.remove(key);
            }
            (Call::Get { key }, Body::Read(found)) if found.is_empty() => {
                self.seen.remove(key);
            }
            (_, Body::Read(found)) => {
                for f in found {
                    self.seen.insert(f.key, f.modified);
                }
            }
            _ => {}
        }
    }

    /// Draws something that is not a call.
    pub fn draws(&mut self) -> &mut Draws {
        &mut self.draws
    }
}

/// Whether a call goes through the log.
pub fn is_command(call: &Call) -> bool {
    !matches!(call, Call::Get { .. } | Call::Range { .. })
}

/// The command that carries a call out; `None` for a read.
pub fn command(call: &Call) -> Option<KvCommand> {
    let put = |key: &Key, value: &Value| Put {
        key: key_bytes(*key),
        value: value_bytes(*value),
        return_previous: false,
    };
    match call {
        Call::Put { key, value } => Some(KvCommand::Put(put(key, value))),
        // It asks for what was there before: with long values that is more than a session keeps.
        Call::PutMany { .. } => {
            let puts = call.puts().map(|(key, value)| {
                Step::Put(Put {
                    return_previous: true,
                    ..put(&key, &value)
                })
            });
            Some(KvCommand::Txn(Txn {
                success: puts.collect(),
                ..Txn::default()
            }))
        }
        Call::Delete { key } => Some(KvCommand::Delete(Delete {
            keys: KeyRange::key(key_bytes(*key)),
            return_previous: false,
        })),
        Call::CompareAndSet {
            key,
            expected,
            value,
        } => Some(KvCommand::Txn(Txn {
            compare: vec![Compare {
                key: key_bytes(*key),
                comparison: Comparison::Equal,
                with: CompareWith::ModRevision(*expected),
            }],
            success: vec![Step::Put(put(key, value))],
            failure: Vec::new(),
        })),
        Call::Get { .. } | Call::Range { .. } => None,
    }
}

/// Serves a read.
pub fn read(machine: &Kv, call: &Call) -> Answer {
    let range = match call {
        Call::Get { key } => KeyRange::key(key_bytes(*key)),
        Call::Range { from, to } => KeyRange::between(key_bytes(*from), key_bytes(*to)),
        other => unreachable!("{other:?} must go through the log"),
    };
    let result = machine.range(&range, None, RangeLimits::NONE);
    let pairs = result.expect("the present is readable").pairs;
    Answer {
        revision: machine.revision(),
        body: Body::Read(pairs.iter().map(found).collect()),
    }
}

/// The store's outcome in what a replica answers; `None` when the command was not carried out by this proposal or an
/// earlier one of its call, which a client of this scenario never brings about.
pub fn outcome(outcome: &Outcome) -> Option<KvOutcome> {
    match outcome {
        Outcome::Applied(bytes) | Outcome::Duplicate(bytes) => KvOutcome::decode(bytes),
        Outcome::NotKept
        | Outcome::StaleSequence
        | Outcome::SequenceReused
        | Outcome::UnknownSession => None,
    }
}

/// What a client makes of the outcome of its call; `None` when it belongs to another.
pub fn answer(call: &Call, outcome: &KvOutcome) -> Option<Answer> {
    let body = match (call, outcome) {
        (Call::Put { .. }, KvOutcome::Put { .. }) => Body::Put,
        (
            Call::PutMany { .. },
            KvOutcome::Txn {
                succeeded: true, ..
            },
        ) => Body::Put,
        (Call::Delete { .. }, KvOutcome::Delete { deleted, .. }) => Body::Deleted(*deleted == 1),
        (
            Call::CompareAndSet { .. },
            KvOutcome::Txn {
                succeeded, steps, ..
            },
        ) => match (succeeded, steps.as_slice()) {
            (true, [StepOutcome::Put { .. }]) => Body::CompareAndSet(true),
            (false, []) => Body::CompareAndSet(false),
            _ => return None,
        },
        _ => return None,
    };
    Some(Answer {
        revision: outcome.revision(),
        body,
    })
}

/// An event as the history's checkers know it.
pub fn change(revision: u64, key: &[u8], value: Option<&Bytes>) -> Change {
    Change {
        revision,
        key: key_number(key).expect("a key of this scenario"),
        value: value.map(|value| value_number(value).expect("a value of this scenario")),
    }
}

fn found(pair: &KeyValue) -> Found {
    Found {
        key: key_number(&pair.key).expect("a key of this scenario"),
        value: value_of(pair),
        modified: pair.mod_revision,
    }
}

fn value_of(pair: &KeyValue) -> Value {
    value_number(&pair.value).expect("a value of this scenario")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_say_how_long_they_are_and_show_what_is_missing() {
        let mut generator = Generator::new(7, 3, 5).with_lengths(Lengths {
            longest: 1 << 20,
            ..Lengths::SHORT
        });
        let mut lengths = Vec::new();
        for _ in 0..20_000 {
            let value = generator.value();
            let bytes = value_bytes(value);
            assert_eq!(value_number(&bytes), Some(value));
            assert_eq!(value_number(&bytes[..bytes.len() - 1]), None, "cut off");
            lengths.push(bytes.len());
        }
        let long = |than: usize| lengths.iter().filter(|length| **length > than).count();
        assert!(
            (120..300).contains(&long(VALUE_DIGITS)),
            "{}",
            long(VALUE_DIGITS)
        );
        assert!(long(128 << 10) > 0 && long(1 << 20) == 0);
        let mut damaged = value_bytes(700 * LENGTH_UNIT + 1).to_vec();
        damaged[699] ^= 1;
        assert_eq!(value_number(&damaged), None);
    }
}
