//! A snapshot of the files that the node offers.

use super::Origin;
use holdfast_gnutella::{Library, Sha1, SharedFile};
use std::{collections::BTreeMap, sync::Arc};

/// A hashed file.
#[derive(Clone)]
pub(crate) struct Item {
    pub file: Arc<SharedFile>,
    pub origin: Arc<Origin>,
}

/// The offered files, ordered by their index in query hits.
#[derive(Default)]
pub(crate) struct Catalog {
    pub items: Vec<Item>,
    pub bytes: u64,
    by_hash: BTreeMap<[u8; 20], usize>,
    by_name: BTreeMap<String, usize>,
}

impl Catalog {
    pub fn new(items: Vec<Item>) -> Catalog {
        let files = || items.iter().map(|item| &item.file).zip(0..);
        Catalog {
            bytes: files().map(|(file, _)| file.size).sum(),
            by_hash: files().map(|(file, at)| (file.sha1.0, at)).collect(),
            by_name: files().map(|(file, at)| (file.name.clone(), at)).collect(),
            items,
        }
    }

    pub fn library(&self) -> Library {
        Library::new(self.items.iter().map(|item| item.file.clone()).collect())
    }

    pub fn by_hash(&self, hash: Sha1) -> Option<&Item> {
        self.items.get(*self.by_hash.get(&hash.0)?)
    }

    /// Finds a file by index and name. Falls back to the name alone if a scan has changed the file's index.
    pub fn by_name(&self, index: usize, name: &str) -> Option<&Item> {
        let at_index = self.items.get(index).filter(|item| item.file.name == name);
        at_index.or_else(|| self.items.get(*self.by_name.get(name)?))
    }
}
