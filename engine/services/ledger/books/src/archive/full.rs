use super::{Archive, part::Events};
use holdfast_host::Disk;
use holdfast_ledger::{Event, Found, History, Memory, Order, Outcome, Query, Transfer};
use holdfast_segments::SegmentsError;
use std::{cell::RefCell, ops::RangeInclusive};

/// The full history of a ledger: the newest part in memory and the rest on disk.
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
        (self.recent, self.failed.into_inner())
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
        match self.recent.find(id) {
            Found::Nothing => {
                let found = self.with_archive(|disk, archive| archive.find(disk, id, &self.recent));
                // After an error every id is reported as burnt, so that no more transfers are created.
                found.unwrap_or(Found::Burnt)
            }
            found => found,
        }
    }

    fn outcome(&self, pending_id: u128) -> Option<Outcome> {
        let recent = self.recent.outcome(pending_id);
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
        let old = |limit: usize, show: &mut dyn FnMut(&Event)| {
            let query = Query {
                limit,
                ..query.clone()
            };
            let shown = self
                .with_archive(|disk, archive| archive.transfers(disk, &query, &self.recent, show));
            shown.unwrap_or(0)
        };
        let recent = |limit: usize, show: &mut dyn FnMut(&Event)| {
            let query = Query {
                limit,
                ..query.clone()
            };
            let mut shown = 0;
            self.recent.transfers(&query, &mut |event| {
                show(event);
                shown += 1;
            });
            shown
        };
        let shown = match query.order {
            Order::OldestFirst => old(query.limit, show),
            Order::NewestFirst => recent(query.limit, show),
        };
        if shown < query.limit {
            match query.order {
                Order::OldestFirst => recent(query.limit - shown, show),
                Order::NewestFirst => old(query.limit - shown, show),
            };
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
        self.recent
            .events(times, limit, &mut |event| found.push(*event));
        found.sort_unstable_by_key(|event| event.timestamp);
        found.iter().take(limit).for_each(show);
    }

    fn digest(&self) -> u64 {
        self.recent.digest()
    }

    #[inline]
    fn expect(&self, transfers: &[Transfer]) {
        self.recent.expect(transfers);
    }
}
