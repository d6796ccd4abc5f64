//! Connection limits, in total and per address.

use crate::tasks::lock;
use std::{
    collections::BTreeMap,
    net::Ipv4Addr,
    sync::{Arc, Mutex},
};

#[derive(Default)]
struct Taken {
    all: usize,
    by_address: BTreeMap<Ipv4Addr, usize>,
}

/// A fixed number of slots, with a limit per address.
pub(crate) struct Places {
    most: usize,
    most_each: usize,
    taken: Arc<Mutex<Taken>>,
}

/// A slot, released on drop.
pub(crate) struct Place {
    address: Ipv4Addr,
    taken: Arc<Mutex<Taken>>,
}

impl Places {
    pub fn new(most: usize, most_each: usize) -> Places {
        Places {
            most,
            most_each,
            taken: Arc::default(),
        }
    }

    pub fn take(&self, address: Ipv4Addr) -> Option<Place> {
        let mut taken = lock(&self.taken);
        let own = taken.by_address.get(&address).copied().unwrap_or(0);
        if taken.all >= self.most || own >= self.most_each {
            return None;
        }
        taken.all += 1;
        taken.by_address.insert(address, own + 1);
        Some(Place {
            address,
            taken: self.taken.clone(),
        })
    }

    pub fn taken(&self) -> usize {
        lock(&self.taken).all
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let mut taken = lock(&self.taken);
        taken.all -= 1;
        if let Some(own @ 2..) = taken.by_address.remove(&self.address) {
            taken.by_address.insert(self.address, own - 1);
        }
    }
}
