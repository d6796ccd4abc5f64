//! Queries on the on-disk part of the history.

use super::{
    Archive,
    part::{Events, Record},
    run::{Cursor, Kind, Run, key},
};
use holdfast_host::Disk;
use holdfast_ledger::{Event, Found, Memory, Order, Outcome, Query, Side};
use holdfast_planted::planted;
use holdfast_segments::{Segments, SegmentsError};
use std::ops::{ControlFlow, Range, RangeInclusive};

/// The records that have a value in any of several fields.
struct List(Vec<Cursor>);

impl List {
    fn seek(
        &mut self,
        disk: &mut dyn Disk,
        segments: &Segments,
        run: &Run,
        from: u32,
        order: Order,
    ) -> Result<Option<u32>, SegmentsError> {
        let mut nearest = None;
        for cursor in &mut self.0 {
            let found = run.seek(disk, segments, cursor, from, order)?;
            nearest = match (nearest, found, order) {
                (Some(left), Some(other), Order::OldestFirst) => Some(other.min(left)),
                (left, other, _) => left.max(other),
            };
        }
        Ok(nearest)
    }
}

/// Returns the lists that a transfer must be in to match a query.
fn lists(query: &Query) -> Vec<List> {
    let fields = query.keys.iter().enumerate();
    let fields = fields.filter(|(_, value)| **value != 0);
    let mut lists: Vec<List> = fields
        .map(|(field, value)| List(vec![Cursor::new(key(Kind::Field, field, *value))]))
        .collect();
    if let Some((account, side)) = query.account {
        let kinds: &[Kind] = match side {
            Side::Debit => &[Kind::Debit],
            Side::Credit => &[Kind::Credit],
            Side::Either => &[Kind::Debit, Kind::Credit],
        };
        let keys = kinds.iter().map(|kind| key(*kind, 0, account.into()));
        lists.push(List(keys.map(Cursor::new).collect()));
    }
    lists
}

impl Archive {
    /// Reads a record and passes it to `read`.
    fn record<T>(
        &self,
        disk: &mut dyn Disk,
        position: u64,
        read: impl FnOnce(Record<'_>) -> T,
    ) -> Result<T, SegmentsError> {
        let after = self
            .parts
            .partition_point(|part| part.info.base <= position);
        let part = &self.parts[after - 1];
        let number = (position - part.info.base) as u32;
        let window = &mut self.window.borrow_mut();
        Ok(read(part.read(disk, &self.segments, window, number)?))
    }

    /// Passes each record with `key` to `show` until it returns a value. Keys can collide, so `show` must check the
    /// record.
    fn lookup<T>(
        &self,
        disk: &mut dyn Disk,
        run: &Run,
        key: u64,
        show: impl Fn(Record<'_>) -> Option<T>,
    ) -> Result<Option<T>, SegmentsError> {
        let mut cursor = Cursor::new(key);
        let mut from = 0;
        while let Some(position) =
            run.seek(disk, &self.segments, &mut cursor, from, Order::OldestFirst)?
        {
            let found = self.record(disk, run.info.base + u64::from(position), &show)?;
            if found.is_some() {
                return Ok(found);
            }
            from = position + 1;
        }
        Ok(None)
    }

    /// Looks up a transfer id.
    pub fn find(
        &self,
        disk: &mut dyn Disk,
        id: u128,
        accounts: &Memory,
    ) -> Result<Found, SegmentsError> {
        if planted!("old-ids-forgotten") {
            return Ok(Found::Nothing);
        }
        let key = key(Kind::Id, 0, id);
        for run in self.runs.iter().rev().filter(|run| run.may_have(id, key)) {
            let found = self.lookup(disk, run, key, |record| match record {
                Record::Burnt(burnt) => (burnt == id).then_some(Found::Burnt),
                Record::Event(event) => {
                    let event = event.unpack(|number| accounts.account(number));
                    (event.transfer.id == id).then_some(Found::Transfer(event.transfer))
                }
            })?;
            if let Some(found) = found {
                return Ok(found);
            }
        }
        Ok(Found::Nothing)
    }

    /// Returns how a reservation ended.
    pub fn outcome(
        &self,
        disk: &mut dyn Disk,
        pending_id: u128,
    ) -> Result<Option<Outcome>, SegmentsError> {
        if planted!("old-ends-forgotten") {
            return Ok(None);
        }
        let key = key(Kind::Ended, 0, pending_id);
        for run in self.runs.iter().rev() {
            let found = self.lookup(disk, run, key, |record| {
                let Record::Event(event) = record else {
                    return None;
                };
                let event = event.unpack(|_| 0);
                if event.is_expiry() {
                    (event.transfer.id == pending_id).then_some(Outcome::Expired)
                } else {
                    (event.transfer.pending_id == pending_id).then(|| Outcome::of(&event.transfer))
                }
            })?;
            if found.is_some() {
                return Ok(found);
            }
        }
        Ok(None)
    }

    /// Calls `show` for each transfer that matches a query. The events have no account ids.
    pub fn transfers(
        &self,
        disk: &mut dyn Disk,
        query: &Query,
        show: &mut dyn FnMut(&Event),
    ) -> Result<(), SegmentsError> {
        let mut lists = lists(query);
        let from = query.times.start();
        let to = query.times.end().saturating_add(1);
        let positions = self.position_of(disk, *from)?..self.position_of(disk, to)?;
        let mut shown = 0;
        let mut take = |record: Record<'_>| {
            if let Record::Event(event) = record {
                let event = event.unpack(|_| 0);
                // The range also covers expiries and burnt ids, and index keys can collide, so each record is checked.
                if !event.is_expiry() && query.has(&event) {
                    show(&event);
                    shown += 1;
                }
            }
            if shown < query.limit {
                ControlFlow::Continue(())
            } else {
                ControlFlow::Break(())
            }
        };
        let forwards = query.order == Order::OldestFirst;
        if lists.is_empty() {
            let mut positions = positions;
            while let Some(position) = if forwards {
                positions.next()
            } else {
                positions.next_back()
            } {
                if self.record(disk, position, &mut take)?.is_break() {
                    break;
                }
            }
            return Ok(());
        }
        for number in 0..self.runs.len() {
            let run = if forwards {
                &self.runs[number]
            } else {
                &self.runs[self.runs.len() - 1 - number]
            };
            let base = run.info.base;
            let within = |position: u64| position.saturating_sub(base).min(u32::MAX.into()) as u32;
            let within = within(positions.start)..within(positions.end);
            for list in &mut lists {
                list.0.iter_mut().for_each(Cursor::forget);
            }
            let mut next = Next::new(within, query.order);
            while let Some(position) = next.find(disk, &self.segments, run, &mut lists)? {
                let position = base + u64::from(position);
                if self.record(disk, position, &mut take)?.is_break() {
                    return Ok(());
                }
            }
        }
        Ok(())
    }

    /// Returns the number of parts.
    pub fn part_count(&self) -> usize {
        self.parts.len()
    }

    /// Returns the number of transfers, including those of parts that are still being written.
    pub fn transfer_count(&self) -> u64 {
        let written = self
            .parts
            .iter()
            .map(|part| part.numbers(Events::Transfers).len());
        let frozen = self.frozen.iter().map(|part| part.history.counts()[0]);
        written.chain(frozen).map(|count| count as u64).sum()
    }

    /// Returns the burnt ids in a part.
    pub fn burnt_ids(&self, disk: &mut dyn Disk, part: usize) -> Result<Vec<u128>, SegmentsError> {
        let part = &self.parts[part];
        let first = u64::from(part.numbers(Events::Expiries).end);
        let id = |record: Record<'_>| match record {
            Record::Burnt(id) => id,
            Record::Event(_) => unreachable!("only burnt ids follow the expiries"),
        };
        (first..part.len())
            .map(|number| self.record(disk, part.info.base + number, id))
            .collect()
    }

    /// Returns the position of the first transfer at or after `time`.
    fn position_of(&self, disk: &mut dyn Disk, time: u64) -> Result<u64, SegmentsError> {
        let kind = Events::Transfers;
        // Parts without transfers have timestamp 0, and are skipped like older parts.
        let part = self.parts.iter().find(|part| part.last(kind) >= time);
        let Some(part) = part else {
            return Ok(self
                .parts
                .last()
                .map_or(0, |part| part.info.base + part.len()));
        };
        let window = &mut self.window.borrow_mut();
        let number = part.since(disk, &self.segments, window, kind, time)?;
        Ok(part.info.base + u64::from(number))
    }

    /// Returns the first `limit` events of a kind in `times`, in order.
    pub(super) fn events(
        &self,
        disk: &mut dyn Disk,
        kind: Events,
        times: &RangeInclusive<u64>,
        limit: usize,
        accounts: &Memory,
    ) -> Result<Vec<Event>, SegmentsError> {
        let mut found = Vec::new();
        let start = *times.start();
        let late = self.parts.iter().filter(|part| part.last(kind) >= start);
        let window = &mut self.window.borrow_mut();
        for part in late {
            let first = part.since(disk, &self.segments, window, kind, start)?;
            for number in first..part.numbers(kind).end {
                let record = part.read(disk, &self.segments, window, number)?;
                let Record::Event(event) = record else {
                    break;
                };
                if found.len() == limit || event.timestamp() > *times.end() {
                    return Ok(found);
                }
                found.push(event.unpack(|number| accounts.account(number)));
            }
        }
        Ok(found)
    }
}

/// An iterator over the intersection of several position lists.
struct Next {
    positions: Range<u32>,
    order: Order,
}

impl Next {
    fn new(positions: Range<u32>, order: Order) -> Self {
        Next { positions, order }
    }

    fn find(
        &mut self,
        disk: &mut dyn Disk,
        segments: &Segments,
        run: &Run,
        lists: &mut [List],
    ) -> Result<Option<u32>, SegmentsError> {
        let mut agreed = 0;
        let mut number = 0;
        while !self.positions.is_empty() {
            let target = match self.order {
                Order::OldestFirst => self.positions.start,
                Order::NewestFirst => self.positions.end - 1,
            };
            if agreed == lists.len() {
                self.pass(target);
                return Ok(Some(target));
            }
            // Leapfrog intersection: a list that lacks the target moves it to its own next position, and all others
            // must agree again.
            match lists[number].seek(disk, segments, run, target, self.order)? {
                None => self.positions = 0..0,
                Some(position) if position == target => agreed += 1,
                Some(position) => {
                    match self.order {
                        Order::OldestFirst => self.positions.start = position,
                        Order::NewestFirst => self.positions.end = position + 1,
                    }
                    agreed = 1;
                }
            }
            number = (number + 1) % lists.len();
        }
        Ok(None)
    }

    /// Advances past `position`.
    fn pass(&mut self, position: u32) {
        match self.order {
            Order::OldestFirst => self.positions.start = position + 1,
            Order::NewestFirst => self.positions.end = position,
        }
    }
}
