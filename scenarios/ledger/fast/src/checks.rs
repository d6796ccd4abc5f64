//! Compares the ledger with the model. Every check does nothing while the process is down.

use crate::{
    expected::{Checked, Entry, violation},
    model::MAX_BATCH,
    request::{Batch, execute},
    sessions::Response,
    world::World,
};
use holdfast_host::UnixTime;
use holdfast_ledger::{AccountFilter, ChangeEventsFilter, Ledger, QueryFilter};
use holdfast_ledger_books::Whole;
use holdfast_replica::DiskMachine;
use holdfast_sim::draw::bytes_hash;
use std::{fmt::Debug, ops::Range};

impl World {
    /// Applies entries of the log in one batch, and checks their responses.
    pub(crate) fn apply(&mut self, entries: Range<usize>) -> Checked {
        let Some(books) = &mut self.books else {
            return Ok(());
        };
        let entries = &self.log[entries];
        let commands: Vec<_> = entries.iter().map(|entry| entry.command.clone()).collect();
        // A node's clock may have any value.
        let clock = UnixTime::from_nanos(self.machine.rng.bits() >> 2);
        let expiry = books.next_expiry();
        let deadline = *expiry.borrow();
        let responses = match books.apply(&mut self.machine.disk, clock, &commands) {
            Ok(responses) => responses,
            Err(error) => return self.stop(&error),
        };

        expect("the number of responses", &entries.len(), &responses.len())?;
        for (entry, response) in entries.iter().zip(responses) {
            let index = entry.command.index;
            self.machine
                .trace
                .record(self.machine.now, 0, 2, index, bytes_hash(&response));
            let actual = Response::decode(&response);
            if actual.as_ref() != Some(&entry.expected) {
                return violation(
                    "register",
                    format!("entry {index}: {}", difference(entry, actual)),
                );
            }
        }
        let has_changed = *expiry.borrow() != deadline;
        let is_notified = expiry.has_changed().unwrap_or(false);
        expect(
            "a notification of the next expiry",
            &has_changed,
            &is_notified,
        )
    }

    pub(crate) fn check_read(&mut self, batch: &Batch) -> Checked {
        let Some(actual) = self.read_ledger(|ledger| execute(ledger, batch))? else {
            return Ok(());
        };
        let expected = batch.execute(&mut self.model, 0);
        if actual == expected {
            return Ok(());
        }
        violation("recall", batch.difference(&expected, &actual))
    }

    /// Checks the state that the ledger keeps in memory.
    pub(crate) fn check_state(&mut self) -> Checked {
        self.check_read(&Batch::QueryAccounts(QueryFilter {
            limit: u32::MAX,
            ..QueryFilter::default()
        }))?;

        let accounts: Vec<u128> = self.model.accounts().keys().copied().collect();
        let found = self.read_ledger(|ledger| {
            let open: Vec<_> = ledger.open_reservations(0).copied().collect();
            let limits: Vec<_> = accounts.iter().map(|id| ledger.limits_of(*id)).collect();
            (open, limits)
        })?;
        let Some(((open, limits), books)) = found.zip(self.books.as_mut()) else {
            return Ok(());
        };
        for (id, limits) in accounts.iter().zip(limits) {
            let actual = (*id, (limits.floor, limits.ceiling));
            expect(
                "an account's limits",
                &(*id, self.model.limits(*id)),
                &actual,
            )?;
        }
        let expected: Vec<_> = self.model.open_reservations().collect();
        let mut expected = expected.into_iter();
        for actual in open.iter().map(Some).chain([None]) {
            expect("the next open reservation", &expected.next(), &actual)?;
        }
        let deadline = self.model.next_deadline().unwrap_or(0);
        expect(
            "the time of the next expiry",
            &deadline,
            &*books.next_expiry().borrow(),
        )?;
        expect(
            "the applied index",
            &(self.log.len() as u64),
            &books.applied(),
        )?;
        self.check_digest()
    }

    /// Checks that the digest survives restarts and snapshots, and changes with every new record.
    fn check_digest(&mut self) -> Checked {
        let Some(books) = &mut self.books else {
            return Ok(());
        };
        let Ok(digest) = books.content_hash(&mut self.machine.disk, UnixTime::from_nanos(0)) else {
            return Ok(());
        };
        let index = books.applied();
        let records = self.model.accounts().len() + self.model.events().len();
        match self.digest.replace((index, records, digest)) {
            Some((old_index, _, old)) if old_index == index && old != digest => violation(
                "convergence",
                format!("at entry {index}: expected the digest {old:x}, got {digest:x}"),
            ),
            Some((_, old_records, old)) if old_records != records && old == digest => violation(
                "convergence",
                format!("expected a new digest after new records, got {old:x} again"),
            ),
            _ => Ok(()),
        }
    }

    /// Reads the whole history through each of its indexes.
    pub(crate) fn audit(&mut self) -> Checked {
        let ids: Vec<u128> = self.model.transfers().keys().copied().collect();
        let lookups = ids
            .chunks(MAX_BATCH)
            .map(|ids| Batch::LookupTransfers(ids.to_vec()));
        let mut batches: Vec<Batch> = lookups.collect();
        batches.push(Batch::GetChangeEvents(ChangeEventsFilter {
            limit: u32::MAX,
            ..ChangeEventsFilter::default()
        }));
        batches.extend([0, QueryFilter::REVERSED].map(|flags| {
            Batch::QueryTransfers(QueryFilter {
                limit: u32::MAX,
                flags,
                ..QueryFilter::default()
            })
        }));
        batches.extend(self.model.accounts().keys().take(8).map(|id| {
            Batch::GetAccountTransfers(AccountFilter {
                account_id: *id,
                limit: u32::MAX,
                flags: AccountFilter::DEBITS | AccountFilter::CREDITS,
                ..AccountFilter::default()
            })
        }));
        batches.iter().try_for_each(|batch| self.check_read(batch))
    }

    /// Returns `None` if the process is down, or exits because of the read.
    fn read_ledger<T>(&mut self, read: impl FnOnce(&Ledger<Whole<'_>>) -> T) -> Checked<Option<T>> {
        let Some(books) = &mut self.books else {
            return Ok(None);
        };
        match books.read(&mut self.machine.disk, read) {
            Ok(found) => Ok(Some(found)),
            Err(error) => self.stop(&error).map(|()| None),
        }
    }
}

fn expect<T: PartialEq + Debug>(description: &str, expected: &T, actual: &T) -> Checked {
    if expected == actual {
        return Ok(());
    }
    violation(
        "recall",
        format!("{description}: expected {expected:?}, got {actual:?}"),
    )
}

fn difference(entry: &Entry, actual: Option<Response>) -> String {
    if let Some(request) = &entry.request
        && let Response::Reply { body: expected, .. } = &entry.expected
        && let Some(Response::Reply { body, .. }) = &actual
        && body != expected
    {
        return request.difference(expected, body);
    }
    let describe = |response: &Response| match response {
        Response::Reply {
            commit,
            timestamp,
            body,
        } => {
            format!(
                "a reply from entry {commit} at {timestamp} that begins {:?}",
                &body[..body.len().min(8)]
            )
        }
        Response::Evicted(reason) => format!("an eviction with reason {reason}"),
        Response::None => "no response".to_owned(),
    };
    let actual = actual
        .as_ref()
        .map_or("a malformed response".to_owned(), describe);
    format!("expected {}, got {actual}", describe(&entry.expected))
}
