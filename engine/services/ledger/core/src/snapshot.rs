//! Snapshot encoding of the whole state. The crate's README shows the format.

use crate::{
    Account, BalanceLimits, History, Ledger, Memory, Transfer,
    digest::Digest,
    events::{MAX_CHUNK, Packed},
    records::Field,
};
use std::io::{self, BufReader, BufWriter, Read, Write};

/// The magic bytes of a ledger snapshot. The last byte is the format version.
const LEDGER: [u8; 8] = *b"HFLEDGR1";
/// The magic bytes of a ledger snapshot with per-account limits.
const LIMITED: [u8; 8] = *b"HFLEDGR2";
/// The magic bytes of a history snapshot.
const HISTORY: [u8; 8] = *b"HFLEDGH1";

const OTHER_START: &str = "unrecognized header for this version";

/// An error reading a snapshot.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// The source failed or is truncated.
    #[error("cannot read the ledger state: {0}")]
    Io(#[from] io::Error),
    /// The data is corrupt.
    #[error("the ledger state is corrupt: {0}")]
    Corrupt(&'static str),
}

impl<H: History> Ledger<H> {
    /// Returns a hash of the whole state. Replicas that applied the same requests have equal digests.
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

    /// Writes everything except the history, which is stored separately.
    ///
    /// # Errors
    /// Fails if writing to `sink` fails.
    pub fn write(&self, sink: &mut dyn Write) -> io::Result<()> {
        let mut sink = BufWriter::new(sink);
        // Without limits the first format is written, which versions that predate them can read.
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

    /// Reads the output of [`write`](Ledger::write) without consuming later bytes. `history` must be the history at the
    /// time of writing.
    ///
    /// # Errors
    /// Fails on an I/O error, on corrupt data, or if the history does not match.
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
    /// Fails if writing to `sink` fails.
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

    /// Reads the output of [`write`](Memory::write) without consuming later bytes.
    ///
    /// # Errors
    /// Fails on an I/O error or corrupt data.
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

    /// Reads chunks of events until an empty chunk.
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
                let (event, others) = first.ok_or(ReadError::Corrupt("an event is truncated"))?;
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

/// Reads a count followed by that many values. Does not preallocate based on the count.
fn for_each<T: Field>(
    source: &mut dyn Read,
    mut add: impl FnMut(T) -> Result<(), ReadError>,
) -> Result<(), ReadError> {
    let count: u64 = take(source)?;
    let length = count.checked_mul(T::SIZE as u64);
    let length = length.ok_or(ReadError::Corrupt("an element count is too large"))?;
    // `take` keeps the buffer from reading ahead into bytes that belong to the caller.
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
    holds.then_some(()).ok_or(ReadError::Corrupt(otherwise))
}
