//! The whole state as bytes. The crate's README draws the format.

use crate::{
    Account, BalanceLimits, History, Ledger, Memory, Transfer,
    digest::Digest,
    events::{MAX_CHUNK, Packed},
    records::Field,
};
use std::io::{self, BufReader, BufWriter, Read, Write};

/// The first bytes of a ledger. The last one is the version of the format.
const LEDGER: [u8; 8] = *b"HFLEDGR1";
/// The first bytes of a ledger with limits of single accounts.
const LIMITED: [u8; 8] = *b"HFLEDGR2";
/// The first bytes of a history.
const HISTORY: [u8; 8] = *b"HFLEDGH1";

const OTHER_START: &str = "unrecognized header for this version";

/// The reason why a state cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// The source fails or ends early.
    #[error("cannot read the ledger state: {0}")]
    Io(#[from] io::Error),
    /// The bytes are not what a ledger wrote.
    #[error("the ledger state is corrupt: {0}")]
    Damaged(&'static str),
}

impl<H: History> Ledger<H> {
    /// A hash of the whole state. Replicas that have done the same have the same.
    pub fn digest(&self) -> u64 {
        let mut digest = Digest::default();
        digest.add_number(self.last_timestamp);
        digest.add_number(self.newest_transfer);
        digest.add_number(self.history.digest());
        digest.add_number(self.accounts.all().len() as u64);
        self.accounts
            .all()
            .iter()
            .for_each(|account| digest.add(&account.to_bytes()));
        self.reservations
            .iter()
            .for_each(|transfer| digest.add(&transfer.to_bytes()));
        self.limits.add_to(&mut digest);
        digest.0
    }

    /// Writes everything but the history, which is stored on its own.
    ///
    /// # Errors
    /// When the sink fails.
    pub fn write(&self, sink: &mut dyn Write) -> io::Result<()> {
        let mut sink = BufWriter::new(sink);
        sink.write_all(if self.limits.is_empty() {
            &LEDGER
        } else {
            &LIMITED
        })?;
        put(&mut sink, self.last_timestamp)?;
        put(&mut sink, self.newest_transfer)?;
        put(&mut sink, self.accounts.all().len() as u64)?;
        for account in self.accounts.all() {
            put(&mut sink, *account)?;
        }
        put(&mut sink, self.reservations.len() as u64)?;
        for transfer in self.reservations.iter() {
            put(&mut sink, *transfer)?;
        }
        if !self.limits.is_empty() {
            put(&mut sink, self.limits.len() as u64)?;
            for limits in self.limits.iter() {
                put(&mut sink, *limits)?;
            }
        }
        put(&mut sink, self.digest())?;
        sink.flush()
    }

    /// Reads what [`write`](Ledger::write) wrote, and nothing after it. `history` is the history that it had then.
    ///
    /// # Errors
    /// When the source fails, or when the bytes or the history are not the same.
    pub fn read(source: &mut dyn Read, history: H) -> Result<Self, ReadError> {
        let start: [u8; 8] = take(source)?;
        check(start == LEDGER || start == LIMITED, OTHER_START)?;
        let mut ledger = Ledger::new(history);
        ledger.last_timestamp = take(source)?;
        ledger.newest_transfer = take(source)?;
        for_each(source, |account: Account| {
            let is_known = ledger.accounts.get(account.id).is_some();
            check(!is_known, "duplicate account id")?;
            ledger.accounts.add(account);
            Ok(())
        })?;
        for_each(source, |transfer: Transfer| {
            let is_known = ledger.reservations.get(transfer.id).is_some();
            check(!is_known, "duplicate pending transfer id")?;
            ledger.reservations.open(transfer);
            Ok(())
        })?;
        if start == LIMITED {
            for_each(source, |limits: BalanceLimits| {
                check(
                    ledger.limit(limits),
                    "balance limits refer to an unknown account",
                )
            })?;
        }
        let digest: u64 = take(source)?;
        check(
            digest == ledger.digest(),
            "checksum mismatch, or the state belongs to a different history",
        )?;
        check(ledger.accounts.is_balanced(), "debits do not equal credits")?;
        ledger.accounts.finish();
        Ok(ledger)
    }
}

impl Memory {
    /// Writes the history.
    ///
    /// # Errors
    /// When the sink fails.
    pub fn write(&self, sink: &mut dyn Write) -> io::Result<()> {
        let mut sink = BufWriter::new(sink);
        sink.write_all(&HISTORY)?;
        let transfers = self.transfers.before_digest();
        let expiries = self.expiries.before_digest();
        for before in [transfers, expiries, self.burnt_before] {
            put(&mut sink, before)?;
        }
        put(&mut sink, self.accounts.len() as u64)?;
        for id in &self.accounts {
            put(&mut sink, *id)?;
        }
        put(&mut sink, self.burnt.len() as u64)?;
        for id in &self.burnt {
            put(&mut sink, *id)?;
        }
        for events in [&self.transfers, &self.expiries] {
            for chunk in events.chunks() {
                put(&mut sink, chunk.len() as u32)?;
                sink.write_all(chunk)?;
            }
            put(&mut sink, 0_u32)?;
        }
        put(&mut sink, self.digest())?;
        sink.flush()
    }

    /// Reads what [`write`](Memory::write) wrote, and nothing after it.
    ///
    /// # Errors
    /// When the source fails, or when the bytes are not the same.
    pub fn read(source: &mut dyn Read) -> Result<Self, ReadError> {
        expect(source, HISTORY)?;
        let mut before = [0; 3];
        for digest in &mut before {
            *digest = take(source)?;
        }
        let mut memory = Memory::after(before);
        for_each(source, |id: u128| {
            memory.add_account(id);
            Ok(())
        })?;
        for_each(source, |id: u128| {
            memory.burn(id);
            Ok(())
        })?;
        for _ in ["transfers", "expiries"] {
            memory.read_events(source)?;
        }
        let digest: u64 = take(source)?;
        check(digest == memory.digest(), "history checksum mismatch")?;
        Ok(memory)
    }

    /// Reads chunks of events up to an empty one.
    fn read_events(&mut self, source: &mut dyn Read) -> Result<(), ReadError> {
        let accounts = self.accounts.len();
        loop {
            let length = take::<u32>(source)? as usize;
            check(length <= MAX_CHUNK, "a history chunk is too long")?;
            if length == 0 {
                return Ok(());
            }
            let mut chunk = Vec::new();
            source.take(length as u64).read_to_end(&mut chunk)?;
            let mut rest = &chunk[..];
            while !rest.is_empty() {
                let first = Packed::first(rest);
                let (event, others) = first.ok_or(ReadError::Damaged("an event is truncated"))?;
                rest = others;
                let event = event.unpack(|number| self.account(number));
                let numbers = event.debit_account_number.max(event.credit_account_number);
                check(
                    (numbers as usize) < accounts,
                    "an event refers to an unknown account",
                )?;
                self.append(&event);
            }
        }
    }
}

fn put<T: Field>(sink: &mut dyn Write, value: T) -> io::Result<()> {
    let mut bytes = [0; 128];
    value.put(&mut bytes[..T::SIZE]);
    sink.write_all(&bytes[..T::SIZE])
}

fn take<T: Field>(source: &mut dyn Read) -> io::Result<T> {
    let mut bytes = [0; 128];
    source.read_exact(&mut bytes[..T::SIZE])?;
    Ok(T::take(&bytes[..T::SIZE]))
}

/// Reads a number of values and the values. It reserves no memory for those that have not come.
fn for_each<T: Field>(
    source: &mut dyn Read,
    mut add: impl FnMut(T) -> Result<(), ReadError>,
) -> Result<(), ReadError> {
    let count: u64 = take(source)?;
    let length = count.checked_mul(T::SIZE as u64);
    let length = length.ok_or(ReadError::Damaged("an element count is too large"))?;
    let mut values = BufReader::new(source.take(length));
    for _ in 0..count {
        add(take(&mut values)?)?;
    }
    Ok(())
}

fn expect(source: &mut dyn Read, start: [u8; 8]) -> Result<(), ReadError> {
    check(take::<[u8; 8]>(source)? == start, OTHER_START)
}

fn check(holds: bool, otherwise: &'static str) -> Result<(), ReadError> {
    holds.then_some(()).ok_or(ReadError::Damaged(otherwise))
}
