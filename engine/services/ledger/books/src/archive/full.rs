use super::{Archive, part::Events};
use holdfast_host::Disk;
use holdfast_ledger::{Event, Found, History, Memory, Order, Outcome, Query, Transfer};
use holdfast_segments::SegmentsError;
use std::{cell::RefCell, ops::RangeInclusive};

/// The full history of a ledger: the newest parts in memory and the rest on disk.
pub struct Whole<'a> {
    recent: Memory,
    archive: &'a Archive,
    disk: RefCell<&'a mut dyn Disk>,
    /// The first error. All later results are invalid.
    failed: RefCell<Option<SegmentsError>>,
}

impl<'a> Whole<'a> {
    pub(crate) fn new(recent: Memory, archive: &'a Archive, disk: &'a mut dyn Disk) -> Self {
        Whole {
            recent,
            archive,
            disk: RefCell::new(disk),
            failed: RefCell::default(),
        }
    }

    /// Returns the in-memory part, and the error that invalidated the results, if any.
    pub(crate) fn end(self) -> (Memory, Option<SegmentsError>) {
        let disk = self.disk.into_inner();
        self.archive.window.borrow_mut().release(disk);
        (self.recent, self.failed.into_inner())
    }

    /// Returns the parts in memory, oldest first.
    fn in_memory(&self) -> impl DoubleEndedIterator<Item = &Memory> {
        let frozen = self.archive.frozen.iter().map(|frozen| &*frozen.history);
        frozen.chain([&self.recent])
    }

    /// Fills in the account ids of an event in memory, which only the newest part knows.
    fn with_accounts(&self, mut event: Event) -> Event {
        event.transfer.debit_account_id = self.recent.account(event.debit_account_number);
        event.transfer.credit_account_id = self.recent.account(event.credit_account_number);
        event
    }

    fn with_archive<T>(
        &self,
        read: impl FnOnce(&mut dyn Disk, &Archive) -> Result<T, SegmentsError>,
    ) -> Option<T> {
        if self.failed.borrow().is_some() {
            return None;
        }
        let mut disk = self.disk.borrow_mut();
        read(&mut **disk, self.archive)
            .map_err(|error| *self.failed.borrow_mut() = Some(error))
            .ok()
    }
}

impl History for Whole<'_> {
    fn add_account(&mut self, id: u128) {
        self.recent.add_account(id);
    }

    #[inline(always)]
    fn append(&mut self, event: &Event) {
        self.recent.append(event);
    }

    fn burn(&mut self, id: u128) {
        self.recent.burn(id);
    }

    #[inline]
    fn find(&self, id: u128) -> Found {
        for part in self.in_memory() {
            match part.find_with_accounts(id, &self.recent) {
                Found::Nothing => {}
                found => return found,
            }
        }
        let found = self.with_archive(|disk, archive| archive.find(disk, id, &self.recent));
        // After an error every id is reported as burnt, so that no more transfers are created.
        found.unwrap_or(Found::Burnt)
    }

    fn outcome(&self, pending_id: u128) -> Option<Outcome> {
        let recent = self.in_memory().find_map(|part| part.outcome(pending_id));
        recent.or_else(|| {
            let old = self.with_archive(|disk, archive| archive.outcome(disk, pending_id));
            // After an error the reservation counts as ended, so that it cannot be released twice.
            old.unwrap_or(Some(Outcome::Expired))
        })
    }

    fn has_event_at(&self, timestamp: u64) -> bool {
        let mut is_there = false;
        self.events(timestamp..=timestamp, 1, &mut |_| is_there = true);
        // After an error the timestamp counts as taken, which rejects the import.
        is_there || self.failed.borrow().is_some()
    }

    fn transfers(&self, query: &Query, show: &mut dyn FnMut(&Event)) {
        // `None` stands for the parts on disk.
        let mut parts = Vec::from_iter([None].into_iter().chain(self.in_memory().map(Some)));
        if query.order == Order::NewestFirst {
            parts.reverse();
        }
        let mut rest = query.clone();
        for part in parts {
            let mut shown = 0;
            let mut count = |event: &Event| {
                show(&self.with_accounts(*event));
                shown += 1;
            };
            match part {
                Some(part) => part.transfers(&rest, &mut count),
                None => {
                    self.with_archive(|disk, archive| archive.transfers(disk, &rest, &mut count));
                }
            }
            if shown >= rest.limit {
                return;
            }
            rest.limit -= shown;
        }
    }

    fn events(&self, times: RangeInclusive<u64>, limit: usize, show: &mut dyn FnMut(&Event)) {
        let mut found = Vec::new();
        // An imported transfer can be older than a preceding expiry, so read the first `limit` events of each kind.
        for kind in [Events::Transfers, Events::Expiries] {
            let old = self.with_archive(|disk, archive| {
                archive.events(disk, kind, &times, limit, &self.recent)
            });
            found.extend(old.unwrap_or_default());
        }
        for part in self.in_memory() {
            part.events(times.clone(), limit, &mut |event| {
                found.push(self.with_accounts(*event));
            });
        }
        found.sort_unstable_by_key(|event| event.timestamp);
        found.iter().take(limit).for_each(show);
    }

    fn digest(&self) -> u64 {
        self.recent.digest()
    }

    #[inline]
    fn expect(&self, transfers: &[Transfer]) {
        self.in_memory().for_each(|part| part.expect(transfers));
    }
}
