//! Applies updates from other replicas.

use crate::{
    document::{Document, PendingUpdate, RUN_BYTES},
    update::{Deletions, Id, Kind, Parent, Run, Update},
    wire::Malformed,
};
use holdfast_planted::planted;
use std::collections::{BTreeMap, BTreeSet};

/// Maximum total size of pending updates whose dependencies are missing.
const MAX_PENDING_BYTES: usize = 8 << 20;

/// The reason an update was not fully applied.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ApplyError {
    /// The update is malformed. The document is unchanged.
    #[error("invalid update: {0}")]
    Malformed(#[from] Malformed),
    /// The update depends on missing units, and the buffer for pending updates is full.
    #[error("the update depends on missing edits, and too many updates are already pending")]
    TooMuchWaits,
}

/// Returns the clients whose units an update inserts. The set is empty if the update only deletes.
///
/// # Errors
/// Fails if the update is malformed.
pub fn authors(update: &[u8]) -> Result<BTreeSet<u64>, Malformed> {
    let blocks = Update::decode(update)?.blocks.into_iter();
    let authors = blocks.filter(|(_, runs)| !runs.is_empty());
    Ok(authors.map(|(client, _)| client).collect())
}

/// The runs of one client that are being applied.
struct Queue<'a> {
    client: u64,
    runs: Vec<Run<'a>>,
    next: usize,
}

impl Document {
    /// Applies an update from another replica. Updates may arrive out of order or more than once.
    ///
    /// # Errors
    /// Fails if the update is malformed or the buffer for pending updates is full.
    pub fn apply(&mut self, update: &[u8]) -> Result<(), ApplyError> {
        let update = Update::decode(update)?;
        self.apply_decoded(update)?;
        while self
            .waiting
            .iter()
            .any(|entry| entry.missing.iter().any(|id| self.has(*id)))
        {
            self.retries += 1;
            let waiting = std::mem::take(&mut self.waiting);
            let mut all = Update::default();
            for entry in &waiting {
                let update =
                    Update::decode(&entry.update).expect("pending updates were encoded locally");
                all.blocks.extend(update.blocks);
                for (client, ranges) in update.deletions.0 {
                    all.deletions.0.entry(client).or_default().extend(ranges);
                }
            }
            self.apply_decoded(all)?;
        }
        self.compact();
        Ok(())
    }

    /// Returns whether the document already reflects everything in an update.
    ///
    /// # Errors
    /// Fails if the update is malformed.
    pub fn contains(&self, update: &[u8]) -> Result<bool, Malformed> {
        let Update { blocks, deletions } = Update::decode(update)?;
        let has_runs = blocks.iter().all(|(client, runs)| {
            let mut runs = runs.iter().filter(|run| run.kind != Kind::Skip);
            runs.all(|run| run.clock + run.length <= self.known(*client))
        });
        let has_deletions = |(client, ranges): (&u64, &Vec<(u32, u32)>)| {
            ranges
                .iter()
                .all(|(clock, length)| self.is_deleted(*client, *clock, clock + length))
        };
        Ok(has_runs && deletions.0.iter().all(has_deletions))
    }

    /// Returns the size of the content in an update that the document lacks, as [`size`](Document::size) counts it.
    ///
    /// # Errors
    /// Fails if the update is malformed.
    pub fn added_size(&self, update: &[u8]) -> Result<usize, Malformed> {
        let blocks = Update::decode(update)?.blocks;
        let runs = blocks.iter().flat_map(|(client, runs)| {
            runs.iter()
                .filter(|run| run.clock + run.length > self.known(*client))
        });
        Ok(runs.map(|run| run.bytes.len() + RUN_BYTES).sum())
    }

    /// Returns whether a client's units from `clock` up to `end` are all known and deleted.
    fn is_deleted(&self, client: u64, mut clock: u32, end: u32) -> bool {
        while clock < end {
            match self.item_at(Id { client, clock }) {
                Some(item) if item.is_deleted() => clock = item.end(),
                _ => return false,
            }
        }
        true
    }

    /// Returns the pending updates whose dependencies are missing. They must be stored with the document.
    pub fn waiting(&self) -> impl Iterator<Item = &[u8]> {
        self.waiting.iter().map(|entry| &entry.update[..])
    }

    /// Returns a number that grows whenever an update unblocks [waiting](Document::waiting) ones.
    pub fn retries(&self) -> u64 {
        self.retries
    }

    /// Applies the parts whose dependencies are present, and buffers the rest.
    fn apply_decoded(&mut self, update: Update<'_>) -> Result<(), ApplyError> {
        let mut queues: Vec<Queue<'_>> = Vec::new();
        let mut queue_indexes = BTreeMap::new();
        for (client, runs) in update.blocks {
            match queue_indexes.get(&client) {
                None => {
                    queue_indexes.insert(client, queues.len());
                    queues.push(Queue {
                        client,
                        runs,
                        next: 0,
                    });
                }
                Some(index) => {
                    let known: &mut Queue<'_> = &mut queues[*index];
                    known.runs.extend(runs);
                    known.runs.sort_by_key(|run| run.clock);
                }
            }
        }
        // Process the highest client ID first, so that concurrent inserts at one position each find their position
        // immediately.
        let mut ready: Vec<usize> = (0..queues.len()).rev().collect();
        // The blocked queues, keyed by the client whose units they need.
        let mut waiters: BTreeMap<u64, Vec<(u32, usize)>> = BTreeMap::new();
        while let Some(index) = ready.pop() {
            let queue = &mut queues[index];
            let client = queue.client;
            while let Some(run) = queue.runs.get(queue.next) {
                if let Some(dependency) = self.missing_dependency(client, run) {
                    let list = waiters.entry(dependency.client).or_default();
                    list.push((dependency.clock, index));
                    break;
                }
                self.integrate(client, run);
                queue.next += 1;
            }
            if let Some(list) = waiters.get_mut(&client) {
                let known = self.known(client);
                ready.extend(
                    list.extract_if(.., |(clock, _)| *clock < known)
                        .map(|entry| entry.1),
                );
            }
        }
        let mut missing = Vec::new();
        for (client, list) in &waiters {
            let ids = list.iter().map(|(clock, _)| Id {
                client: *client,
                clock: *clock,
            });
            missing.extend(ids);
        }
        let deletions = self.delete_all(update.deletions, &mut missing);
        if missing.is_empty() || planted!("late-dropped") {
            return Ok(());
        }
        let rest = queues
            .into_iter()
            .map(|mut queue| (queue.client, queue.runs.split_off(queue.next)));
        let rest = Update {
            blocks: rest.collect(),
            deletions,
        };
        let update = rest.encode();
        let waiting_bytes: usize = self.waiting.iter().map(|entry| entry.update.len()).sum();
        if waiting_bytes + update.len() > MAX_PENDING_BYTES {
            return Err(ApplyError::TooMuchWaits);
        }
        self.waiting.push(PendingUpdate { update, missing });
        Ok(())
    }

    /// Returns a missing unit that the run depends on, if any.
    fn missing_dependency(&self, client: u64, run: &Run<'_>) -> Option<Id> {
        let before = run.clock.checked_sub(1).map(|clock| Id { client, clock });
        let parent = match run.parent {
            Parent::Unit(id) => Some(id),
            _ => None,
        };
        let needed = [before, run.origin, run.right_origin, parent];
        needed.into_iter().flatten().find(|id| !self.has(*id))
    }

    /// Applies the deletions of known units, and returns the remaining deletions.
    fn delete_all(&mut self, deletions: Deletions, missing: &mut Vec<Id>) -> Deletions {
        let mut rest = Deletions::default();
        for (client, ranges) in deletions.0 {
            let number = self.number(client);
            let known = self.known(client);
            for (clock, length) in ranges {
                let end = clock + length;
                if let Some(client) = number
                    && clock < known
                {
                    self.delete_units(client, clock, end.min(known));
                }
                if end > known && !planted!("deletions-dropped") {
                    let clock = clock.max(known);
                    rest.add(client, clock, end - clock);
                    missing.push(Id { client, clock });
                }
            }
        }
        rest
    }

    /// Deletes known units of a client.
    pub(crate) fn delete_units(&mut self, client: u32, mut clock: u32, end: u32) {
        while clock < end {
            let mut number = self.clients[client as usize].find(clock);
            let item = self.items[number as usize];
            if !item.is_deleted() {
                if item.first.clock < clock {
                    number = self.split(number, clock - item.first.clock);
                }
                if item.end() > end && !planted!("deleted-again") {
                    self.split(number, end - self.items[number as usize].first.clock);
                }
                self.delete(number);
            }
            clock = item.end();
        }
    }
}
