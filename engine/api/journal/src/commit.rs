//! Proposes pending entries whenever there is a leader.

use crate::{Journal, Merge, Merger, journal::Activation};
use holdfast_api::{Consistency, Problem, budget::Budgets};
use holdfast_host::race::both;
use holdfast_tables::merge::{Batch, Entry, is_active};
use std::time::Duration;

/// The maximum payload of one command. All nodes must cut a larger entry at the same offsets.
const COMMAND_BYTES: usize = 1 << 20;
/// The minimum time between two commands, unless a request is waiting.
const COMMAND_INTERVAL: Duration = Duration::from_millis(20);
const RETRY_DELAY: Duration = Duration::from_millis(250);

pub(crate) async fn run<M: Merge>(journal: &Journal) {
    both(activate::<M>(journal), commit::<M>(journal)).await;
}

/// Once the service is used, proposes an empty batch. The service's other commands then follow the rules for
/// [active](is_active) journals.
async fn activate<M: Merge>(journal: &Journal) {
    let backend = &journal.0.backend;
    await_activation(journal, Activation::Requested).await;
    loop {
        let read = backend.read_tables(Consistency::Stale, |reader| is_active(reader, M::SERVICE));
        if read.await == Ok(true) {
            break;
        }
        if !journal.has_leader() {
            backend.host.sleep(RETRY_DELAY).await;
            continue;
        }
        let batch = Batch::default();
        if backend
            .tables
            .propose::<Merger<M>>(None, &batch)
            .await
            .is_ok()
        {
            break;
        }
        backend.host.sleep(RETRY_DELAY).await;
    }
    journal.0.activation.send_replace(Activation::Active);
}

async fn await_activation(journal: &Journal, step: Activation) {
    let mut activation = journal.0.activation.subscribe();
    let reached = activation.wait_for(|current| *current >= step).await;
    drop(reached.expect("the sender is in the journal"));
}

async fn commit<M: Merge>(journal: &Journal) {
    let host = &journal.0.backend.host;
    let mut status = journal.0.backend.tables.standing();
    loop {
        journal
            .wait_for(|progress| progress.committed < progress.last)
            .await;
        await_activation(journal, Activation::Active).await;
        if status
            .wait_for(|status| status.leader.is_some())
            .await
            .is_err()
        {
            return;
        }

        // Cleared before the batch is taken, so that a request that arrives later still cuts the next wait short.
        journal.0.is_urgent.send_replace(false);
        let entries = next_batch(journal);
        let is_all = journal.queue().len() == entries.len();
        match propose::<M>(journal, &entries).await {
            // Waiting helps only to fill the next batch. A backlog is proposed at once.
            Ok(()) if is_all => journal.batch_for(COMMAND_INTERVAL).await,
            Ok(()) => {}
            Err(problem) => {
                tracing::debug!(
                    service = M::SERVICE,
                    error = problem.detail,
                    "journal entries are not committed yet"
                );
                host.sleep(RETRY_DELAY).await;
                // A peer may have committed them. If the tables cannot be read, the next attempt shows it.
                let _ = journal.refresh(Vec::new()).await;
            }
        }
    }
}

/// Returns the oldest entries that fit into one command, or the oldest alone.
fn next_batch(journal: &Journal) -> Vec<Entry> {
    let queue = journal.queue();
    let mut bytes = 0;
    let entries = queue.after(0).map(|pending| &pending.entry);
    let fitting = entries.take_while(|entry| {
        let is_first = bytes == 0;
        bytes += entry.bytes();
        is_first || bytes <= COMMAND_BYTES
    });
    fitting.cloned().collect()
}

async fn propose<M: Merge>(journal: &Journal, entries: &[Entry]) -> Result<(), Problem> {
    let backend = &journal.0.backend;
    let bytes: usize = entries.iter().map(Entry::bytes).sum();
    // The quota was checked when the writes were accepted. Holding them back would also hold back the deletes behind them.
    if !entries.iter().all(M::only_deletes) {
        let disk = &Budgets::of(&backend.host).disk;
        disk.reserve(&backend.host, bytes as u64).await?;
    }

    let longest = entries
        .iter()
        .map(|entry| entry.payload.len())
        .max()
        .unwrap_or(0);
    debug_assert!(
        longest <= COMMAND_BYTES || entries.len() == 1,
        "an entry that needs several commands is alone in its batch"
    );
    // Empty payloads still need one command.
    for start in (0..longest.max(1)).step_by(COMMAND_BYTES) {
        let batch = Batch(
            entries
                .iter()
                .map(|entry| entry.fragment(start, COMMAND_BYTES))
                .collect(),
        );
        let proposed = backend.tables.propose::<Merger<M>>(None, &batch).await;
        let merged = proposed
            .map_err(|error| backend.not_applied(error))?
            .outcome;
        let merged = merged.expect("a merge is never rejected");
        // Entries leave the queue by what the tables report, not by what was proposed: only its last fragment completes
        // a write, and a peer may have committed further ones.
        journal.change(|queue| {
            merged
                .into_iter()
                .for_each(|(actor, sequence)| queue.commit(actor, sequence))
        });
    }
    Ok(())
}
