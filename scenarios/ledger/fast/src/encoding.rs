//! The encoding of the in-memory state, below the checksums of its files: corrupt bytes, and sources and sinks that fail.

use crate::{
    expected::{Checked, Entry, violation},
    generate::{plain_account, plain_transfer},
    request::Batch,
};
use holdfast_ledger::{BalanceLimits, History, Ledger, Memory, ReadError, Transfer};
use holdfast_sim::draw::SeededRng;
use std::io::{self, ErrorKind, Read, Write};

/// The size of an account or a transfer, in bytes.
const RECORD: usize = 128;
/// The kind of the injected errors, which the ledger never produces itself.
const INJECTED: ErrorKind = ErrorKind::TimedOut;
/// An id above those of the first steps of the workload.
const FIRST_ID: u128 = 1 << 126;

/// Checks the encoding of the state that the first entries of `log` create.
pub(crate) fn check(log: &[Entry], rng: &mut SeededRng) -> Checked {
    let mut ledger = replay(log, rng);
    let parts = encode(&ledger);
    let bytes = parts.concat();
    for _ in 0..10 {
        check_corruption(&bytes, pick_offset(rng, &parts), rng)?;
    }
    for _ in 0..4 {
        check_read_error(&bytes, pick_offset(rng, &parts))?;
    }

    let mut other = ledger.history().clone();
    other.burn(FIRST_ID);
    if Ledger::read(&mut &parts[1][..], other).is_ok() {
        let message = "expected a ledger to be rejected with another history, got it accepted";
        return violation("storage", message);
    }

    enlarge(&mut ledger, rng);
    check_write_errors("history", |sink| ledger.history().write(sink))?;
    check_write_errors("ledger", |sink| ledger.write(sink))
}

fn replay(log: &[Entry], rng: &mut SeededRng) -> Ledger<Memory> {
    let mut ledger = Ledger::new(Memory::default());
    for entry in log.iter().take(rng.magnitude(1, 30) as usize) {
        let clock = entry.command.time;
        ledger.expire(clock);
        let batches = entry.request.iter().flat_map(|request| &request.0);
        for batch in batches.filter(|batch| batch.timestamps() < 100) {
            let time = ledger.request_time(clock, batch.timestamps());
            match batch {
                Batch::CreateAccounts(accounts) => drop(ledger.create_accounts(time, accounts)),
                Batch::CreateTransfers(transfers) => drop(ledger.create_transfers(time, transfers)),
                _ => {}
            }
        }
    }
    (1..=rng.range(0, 4)).for_each(|id| limit(&mut ledger, id.into()));
    ledger
}

fn limit(ledger: &mut Ledger<Memory>, id: u128) {
    ledger.limit(BalanceLimits {
        floor: -1,
        ..BalanceLimits::none(id)
    });
}

/// Adds so many records of each kind that they do not fit into a write buffer.
fn enlarge(ledger: &mut Ledger<Memory>, rng: &mut SeededRng) {
    let mut ids = |max| (FIRST_ID..).take(rng.magnitude(64, max) as usize);
    let accounts = Vec::from_iter(ids(700).map(plain_account));
    ledger.create_accounts(ledger.request_time(0, accounts.len()), &accounts);
    ids(300).for_each(|id| limit(ledger, id));

    let reservations = ids(200).map(|id| Transfer {
        flags: Transfer::PENDING,
        ..plain_transfer(id, FIRST_ID, FIRST_ID + 1)
    });
    let rejected = ids(700).map(|id| plain_transfer(id + 1_000, FIRST_ID, FIRST_ID - 1));
    let transfers = Vec::from_iter(reservations.chain(rejected));
    ledger.create_transfers(ledger.request_time(0, transfers.len()), &transfers);
}

/// Returns the encodings of the history and of the rest.
fn encode(ledger: &Ledger<Memory>) -> [Vec<u8>; 2] {
    let mut history = Vec::new();
    let mut rest = Vec::new();
    let written = ledger.history().write(&mut history);
    written
        .and(ledger.write(&mut rest))
        .expect("writing to a vector cannot fail");
    [history, rest]
}

fn decode(source: &mut dyn Read) -> Result<Ledger<Memory>, ReadError> {
    let history = Memory::read(source)?;
    Ledger::read(source, history)
}

/// Picks an offset in the concatenated parts, often near the start or the end of one.
fn pick_offset(rng: &mut SeededRng, parts: &[Vec<u8>; 2]) -> usize {
    let (start, part) = *rng.pick(&[(0, &parts[0]), (parts[0].len(), &parts[1])]);
    let length = part.len() as u64;
    let offset = match rng.range(0, 4) {
        0 => rng.magnitude(1, length) - 1,
        1 => length - rng.magnitude(1, length),
        _ => rng.range(0, length),
    };
    start + offset as usize
}

/// Flips a bit, or repeats a record. The result must be rejected, unless only unused bits have changed.
fn check_corruption(original: &[u8], at: usize, rng: &mut SeededRng) -> Checked {
    let mut bytes = original.to_vec();
    let flaw = if rng.chance(0.2) && at + 2 * RECORD <= bytes.len() {
        bytes.copy_within(at..at + RECORD, at + RECORD);
        "a repeated record"
    } else {
        bytes[at] ^= 1 << rng.range(0, 8);
        "a flipped bit"
    };

    let Ok(ledger) = decode(&mut &bytes[..]) else {
        return Ok(());
    };
    let is_in_magic = |start: usize| original[start..].starts_with(b"HFLEDG") && at < start + 8;
    let has_wrong_magic = bytes[at] != original[at] && (at.saturating_sub(7)..=at).any(is_in_magic);
    if encode(&ledger).concat() == original && !has_wrong_magic {
        return Ok(());
    }
    let message =
        format!("expected a state with {flaw} at byte {at} to be rejected, got it accepted");
    violation("storage", message)
}

/// An I/O error must not be mistaken for corruption, even if the source then recovers.
fn check_read_error(bytes: &[u8], at: usize) -> Checked {
    let (before, after) = bytes.split_at(at);
    match decode(&mut before.chain(FailOnce::after(0)).chain(after)) {
        Err(ReadError::Io(error)) if error.kind() == INJECTED => Ok(()),
        other => {
            let other = other.map(|_| "a ledger");
            let message = format!("expected the read error at byte {at}, got {other:?}");
            violation("error-swallowed", message)
        }
    }
}

/// Fails each write of an encoding in turn.
fn check_write_errors(name: &str, write: impl Fn(&mut dyn Write) -> io::Result<()>) -> Checked {
    for calls in 0.. {
        let mut sink = FailOnce::after(calls);
        let result = write(&mut sink);
        if sink.remaining.is_some() {
            break;
        }
        if result.is_ok() {
            let message = format!("write {calls} of the {name} failed, but its encoding succeeded");
            return violation("error-swallowed", message);
        }
    }
    Ok(())
}

/// An empty source, or a sink that discards everything, of which one call fails.
struct FailOnce {
    /// The number of calls before the error, or `None` after it.
    remaining: Option<u32>,
}

impl FailOnce {
    fn after(calls: u32) -> FailOnce {
        FailOnce {
            remaining: Some(calls),
        }
    }

    fn call(&mut self) -> io::Result<()> {
        let fails = self.remaining == Some(0);
        self.remaining = self.remaining.and_then(|calls| calls.checked_sub(1));
        if fails { Err(INJECTED.into()) } else { Ok(()) }
    }
}

impl Read for FailOnce {
    fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
        self.call().map(|()| 0)
    }
}

impl Write for FailOnce {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.call().map(|()| bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.call()
    }
}
