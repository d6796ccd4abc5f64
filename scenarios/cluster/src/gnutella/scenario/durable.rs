//! Checks that acknowledged changes to shares, added peers and downloads survive a restart.

use holdfast_gnutella::Sha1;
use holdfast_gnutella_service::{Error, Gnutella, Share};
use holdfast_sim::full::World;
use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard},
};

/// Something that a user adds to a node.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Item {
    Share(String),
    Peer(String),
    Download(Sha1),
}

impl Item {
    pub fn is_present(&self, service: &Gnutella) -> bool {
        match self {
            Item::Share(path) => service
                .shares()
                .iter()
                .any(|share| share.path.as_ref() == Some(path)),
            Item::Peer(peer) => service.peers().configured.contains(peer),
            Item::Download(hash) => service.download_status(*hash).is_ok(),
        }
    }

    async fn set(&self, service: &Gnutella, is_present: bool) -> Result<(), Error> {
        match (self, is_present) {
            (Item::Share(path), true) => service.share(Share::Path(path.into())).await,
            (Item::Share(path), false) => service.unshare(Share::Path(path.into())).await,
            (Item::Peer(peer), true) => service.add_peer(peer).await,
            (Item::Peer(peer), false) => service.remove_peer(peer).await,
            (Item::Download(hash), true) => service.download(*hash, None).await.map(drop),
            (Item::Download(hash), false) => service.remove_download(*hash).await,
        }
    }
}

/// Whether each node must have each item. `None` while the outcome of a change is unknown.
type Items = BTreeMap<(u32, Item), Option<bool>>;

#[derive(Default)]
pub(super) struct Acknowledged(Mutex<Items>);

impl Acknowledged {
    fn items(&self) -> MutexGuard<'_, Items> {
        self.0.lock().expect("no panic under this lock")
    }

    /// Adds an item that is absent, or removes one that is present.
    pub async fn toggle(&self, service: &Gnutella, node: u32, item: Item) -> Result<(), Error> {
        let is_present = !item.is_present(service);
        self.items().insert((node, item.clone()), None);
        item.set(service, is_present).await?;
        // The entry is gone if the disk was corrupted in the meantime.
        self.items()
            .entry((node, item))
            .and_modify(|expected| *expected = Some(is_present));
        Ok(())
    }

    /// Drops the expectations for a node whose files are corrupt.
    pub fn forget(&self, node: u32) {
        self.items().retain(|(owner, _), _| *owner != node);
    }

    /// Checks a node that has just started.
    pub fn check(&self, world: &World, service: &Gnutella, node: u32) {
        for ((owner, item), expected) in self.items().iter() {
            if *owner == node && *expected == Some(!item.is_present(service)) {
                let message = format!("a restart undid an acknowledged change to {item:?}");
                world.fail("survives-restart", message, Some(node));
            }
        }
    }
}
