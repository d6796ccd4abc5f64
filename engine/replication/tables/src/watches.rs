//! A watch for each service, so that a commit wakes only the tasks that it may concern.

use crate::{OUTBOX, Services};
use holdfast_raft::Index;
use std::{collections::BTreeMap, sync::Arc};
use tokio::sync::watch;

/// For each service, the applied index after the last commit that may have changed its tables.
#[derive(Clone, Default)]
pub struct ServiceWatches(Arc<BTreeMap<&'static str, watch::Receiver<Index>>>);

impl ServiceWatches {
    /// Returns the watch of the service with this schema name.
    pub fn get(&self, service: &str) -> Option<watch::Receiver<Index>> {
        self.0.get(service).cloned()
    }
}

/// The sending side of [`ServiceWatches`].
pub(crate) struct Notifier(BTreeMap<&'static str, watch::Sender<Index>>);

impl Notifier {
    pub fn new(services: &Services) -> Notifier {
        let names = services.by_name.keys();
        Notifier(names.map(|name| (*name, watch::Sender::new(0))).collect())
    }

    pub fn subscribe(&self) -> ServiceWatches {
        let receivers = self
            .0
            .iter()
            .map(|(name, sender)| (*name, sender.subscribe()));
        ServiceWatches(Arc::new(receivers.collect()))
    }

    pub fn notify_all(&self, index: Index) {
        for sender in self.0.values() {
            sender.send_replace(index);
        }
    }

    /// Notifies the services that have had a command since the last call, and those coupled with them.
    pub fn notify_changed(&self, services: &mut Services, index: Index) {
        let changed = std::mem::take(&mut services.changed);
        // Such a command does not name the owner of its row.
        if changed.contains(OUTBOX) {
            return self.notify_all(index);
        }

        let names = changed.iter().flat_map(|name| services.coupled_with(name));
        for sender in names.filter_map(|name| self.0.get(name)) {
            sender.send_if_modified(|last| std::mem::replace(last, index) != index);
        }
    }
}
