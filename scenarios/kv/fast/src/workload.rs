//! The workload of `raft-kv`: puts, gets, compare-and-sets, deletes and range reads over a few keys, so that operations
//! conflict. Also converts between these calls and the store's commands.

use crate::check::kv::{Body, Call, Change, Found, Key, Response, Value};
use bytes::Bytes;
use holdfast_kv_core::{
    Compare, CompareWith, Comparison, Delete, KeyRange, KeyValue, Kv, KvCommand, KvOutcome, Put,
    RangeLimits, Step, StepOutcome, Txn,
};
use holdfast_replica::Outcome;
use holdfast_replica_harness::settings::Lengths;
use holdfast_sim::draw::{Domain, SeededRng};
use std::collections::BTreeMap;

/// The number of digits in a key and in a value. Every call is encoded and decoded in this form, so the four functions
/// below avoid unnecessary formatting and allocation.
const KEY_DIGITS: usize = 4;
const VALUE_DIGITS: usize = 16;
/// A value's number divided by this gives its length in bytes, if that exceeds the number of digits.
const LENGTH_UNIT: Value = 1_000_000_000;
/// The fraction of long values that may reach the maximum length.
const LONGEST_VALUES: f64 = 1.0 / 16.0;
/// Chunked I/O uses power-of-two chunk sizes, so lengths just below a power of two, within the overhead of headers and
/// padding, are boundary cases.
const MIN_CHUNK: u64 = 512;
const CHUNK_MARGIN: u64 = 640;
/// The offset added to a client's number to get the entity of [`Domain::Workload`] that generates its value lengths.
const LENGTHS: u64 = 1 << 35;
/// The corresponding offset for the entity that generates transactions.
const TRANSACTIONS: u64 = 1 << 39;

/// Encodes a key, such as `key-0007`.
pub fn key_bytes(key: Key) -> Bytes {
    let mut bytes = *b"key-0000";
    write_digits(u64::from(key), &mut bytes[4..]);
    Bytes::copy_from_slice(&bytes)
}

/// Decodes a key. Returns `None` if no client of this scenario writes such a key.
pub fn key_number(bytes: &[u8]) -> Option<Key> {
    let digits = bytes.strip_prefix(b"key-")?;
    let key = read_digits(digits).filter(|_| digits.len() == KEY_DIGITS)?;
    Key::try_from(key).ok()
}

/// Encodes a value: its number in decimal, padded to the length that the number specifies.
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

/// Decodes a value. Returns `None` unless the length and every byte are correct.
pub fn value_number(bytes: &[u8]) -> Option<Value> {
    let (digits, rest) = bytes.split_at_checked(VALUE_DIGITS)?;
    let value = read_digits(digits)?;
    let is_whole = bytes.len() == value_length(value);
    // This loop has no early exit, so that it can be vectorized.
    let mismatch = rest
        .iter()
        .fold(0, |mismatch, byte| mismatch | (byte ^ filling(value)));
    (is_whole && mismatch == 0).then_some(value)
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

/// Generates one client's calls. Values are unique across clients, and compare-and-sets expect the revision that the
/// client last saw.
#[derive(Clone, Debug)]
pub struct Generator {
    client: u32,
    keys: u32,
    written: u64,
    seen: BTreeMap<Key, u64>,
    rng: SeededRng,
    /// The random source for value lengths.
    tape: SeededRng,
    lengths: Lengths,
    /// The random source that decides which puts are multi-key transactions.
    transactions: SeededRng,
    has_transactions: bool,
}

impl Generator {
    /// Creates a generator for `client`, over keys `0..keys`.
    pub fn new(seed: u64, client: u32, keys: u32) -> Self {
        Generator {
            client,
            keys,
            written: 0,
            seen: BTreeMap::new(),
            rng: SeededRng::new(seed, Domain::Workload, u64::from(client)),
            tape: SeededRng::new(seed, Domain::Workload, u64::from(client) + LENGTHS),
            lengths: Lengths::SHORT,
            transactions: SeededRng::new(seed, Domain::Workload, u64::from(client) + TRANSACTIONS),
            has_transactions: false,
        }
    }

    /// Enables multi-key transactions if `has_some`.
    pub fn with_transactions(self, has_some: bool) -> Self {
        Generator {
            has_transactions: has_some,
            ..self
        }
    }

    /// Sets the distribution of value lengths.
    pub fn with_lengths(self, lengths: Lengths) -> Self {
        assert!(
            lengths.longest < LENGTH_UNIT,
            "the length is too large to encode in a value"
        );
        Generator { lengths, ..self }
    }

    /// Returns the next call.
    pub fn call(&mut self) -> Call {
        let key = self.rng.range(0, u64::from(self.keys)) as Key;
        match self.rng.range(0, 100) {
            0..35 => self.put(key),
            35..65 => Call::Get { key },
            65..85 => Call::CompareAndSet {
                key,
                expected: self.seen.get(&key).copied().unwrap_or(0),
                value: self.value(),
            },
            85..90 => Call::Delete { key },
            _ => {
                let to = key + 1 + self.rng.range(0, u64::from(self.keys)) as Key;
                Call::Range { from: key, to }
            }
        }
    }

    /// Returns a put of `key`, or of several consecutive keys starting at `key`.
    fn put(&mut self, key: Key) -> Call {
        let value = self.value();
        let left = u64::from(self.keys - key);
        let more = if self.has_transactions && self.transactions.chance(0.3) {
            self.transactions.range(0, left)
        } else {
            0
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

    /// Returns the length of the next value, or 0 for a value without padding.
    fn length(&mut self) -> u64 {
        let lengths = self.lengths;
        if !self.tape.chance(lengths.share) {
            return 0;
        }
        let longest = if self.tape.chance(LONGEST_VALUES) {
            lengths.longest
        } else {
            lengths.typical_max
        };
        let length = self.tape.magnitude(VALUE_DIGITS as u64 + 1, longest);
        if length <= MIN_CHUNK || self.tape.chance(0.5) {
            return length;
        }
        let chunk = 1 << length.ilog2();
        chunk - self.tape.range(0, CHUNK_MARGIN.min(chunk / 2))
    }

    /// Returns a random delay before the next call in nanoseconds, `mean` on average.
    pub fn pause(&mut self, mean: u64) -> u64 {
        self.rng.exponential(mean)
    }

    /// Updates the expected revisions from a response.
    pub fn learn(&mut self, call: &Call, response: &Response) {
        match (call, &response.body) {
            (Call::Put { key, .. }, Body::Put)
            | (Call::CompareAndSet { key, .. }, Body::CompareAndSet(true)) => {
                self.seen.insert(*key, response.revision);
            }
            (Call::PutMany { .. }, Body::Put) => {
                let puts = call.puts().map(|(key, _)| (key, response.revision));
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

    /// Returns the random source, for choices other than calls.
    pub fn rng(&mut self) -> &mut SeededRng {
        &mut self.rng
    }
}

/// Returns whether a call goes through the log.
pub fn is_command(call: &Call) -> bool {
    !matches!(call, Call::Get { .. } | Call::Range { .. })
}

/// Returns the command for a call, or `None` for a read.
pub fn command(call: &Call) -> Option<KvCommand> {
    let put = |key: &Key, value: &Value| Put {
        key: key_bytes(*key),
        value: value_bytes(*value),
        return_previous: false,
    };
    match call {
        Call::Put { key, value } => Some(KvCommand::Put(put(key, value))),
        // Request the previous values. With long values, the outcome exceeds what a session retains.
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
pub fn read(machine: &Kv, call: &Call) -> Response {
    let range = match call {
        Call::Get { key } => KeyRange::key(key_bytes(*key)),
        Call::Range { from, to } => KeyRange::between(key_bytes(*from), key_bytes(*to)),
        other => unreachable!("{other:?} must go through the log"),
    };
    let result = machine.range(&range, None, RangeLimits::NONE);
    let pairs = result.expect("the present is readable").pairs;
    Response {
        revision: machine.revision(),
        body: Body::Read(pairs.iter().map(found).collect()),
    }
}

/// Extracts the store's outcome from a replica's response. Returns `None` if the command was applied by neither this
/// proposal nor an earlier attempt of the same call, which this scenario's clients never cause.
pub fn outcome(outcome: &Outcome) -> Option<KvOutcome> {
    match outcome {
        Outcome::Applied(bytes) | Outcome::Duplicate(bytes) => KvOutcome::decode(bytes),
        Outcome::NotRetained
        | Outcome::StaleSequence
        | Outcome::SequenceReused
        | Outcome::UnknownSession => None,
    }
}

/// Converts an outcome into the response to `call`. Returns `None` if the outcome does not match the call.
pub fn to_response(call: &Call, outcome: &KvOutcome) -> Option<Response> {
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
    Some(Response {
        revision: outcome.revision(),
        body,
    })
}

/// Converts an event into the form that the history checkers use.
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
    fn values_encode_their_length_and_reveal_truncation_and_corruption() {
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
        let mut corrupted = value_bytes(700 * LENGTH_UNIT + 1).to_vec();
        corrupted[699] ^= 1;
        assert_eq!(value_number(&corrupted), None);
    }
}
