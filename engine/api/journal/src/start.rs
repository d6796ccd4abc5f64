//! Starts a journal: loads its files, and spawns the task that stores, commits and exchanges its entries.

use crate::{
    Journal, Merge, commit,
    journal::{MAX_BYTES, Settings, lock},
    store::Store,
};
use holdfast_api::launch::{JOURNALS, StartContext};
use holdfast_host::race::both;
use std::sync::Arc;

impl Journal {
    /// Loads the pending writes from the data directory, and starts the journal's task.
    pub async fn start<M: Merge>(&self, context: &mut StartContext) {
        let memory = context.setup.capacity.memory_bytes.unwrap_or(u64::MAX);
        self.0.settings.get_or_init(|| Settings {
            members: context.cluster.members(),
            max_bytes: (memory / 8).min(MAX_BYTES as u64) as usize,
        });
        let directory = context.setup.node.data.join(JOURNALS).join(M::SERVICE);
        *lock(&self.0.store) = Some(Store::new(directory));
        let loaded = self.load().await;
        // The loaded entries came from the disk, so the writer need not store them again.
        self.0
            .progress
            .send_modify(|progress| progress.stored = progress.last);

        let journal = self.clone();
        let messages = self.0.gossip.listen();
        context.services.push(Arc::new(self.clone()));
        context.spawn(M::SCHEMA.name, async move {
            let exchange = both(journal.announce(), journal.listen(messages));
            both(
                both(journal.write(loaded), commit::run::<M>(&journal)),
                exchange,
            )
            .await;
        });
    }
}
