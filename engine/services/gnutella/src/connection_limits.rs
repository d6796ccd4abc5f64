//! Connection limits, in total and per address.

use crate::tasks::lock;
use std::{
    collections::BTreeMap,
    net::Ipv4Addr,
    sync::{Arc, Mutex},
};

#[derive(Default)]
struct Usage {
    all: usize,
    by_address: BTreeMap<Ipv4Addr, usize>,
}

/// A fixed number of slots, with a limit per address.
pub(crate) struct Slots {
    max: usize,
    max_per_address: usize,
    usage: Arc<Mutex<Usage>>,
}

/// A slot, released on drop.
pub(crate) struct Slot {
    address: Ipv4Addr,
    usage: Arc<Mutex<Usage>>,
}

impl Slots {
    pub fn new(max: usize, max_per_address: usize) -> Slots {
        Slots {
            max,
            max_per_address,
            usage: Arc::default(),
        }
    }

    pub fn take(&self, address: Ipv4Addr) -> Option<Slot> {
        let mut usage = lock(&self.usage);
        let count = usage.by_address.get(&address).copied().unwrap_or(0);
        if usage.all >= self.max || count >= self.max_per_address {
            return None;
        }
        usage.all += 1;
        usage.by_address.insert(address, count + 1);
        Some(Slot {
            address,
            usage: self.usage.clone(),
        })
    }

    pub fn in_use(&self) -> usize {
        lock(&self.usage).all
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        let mut usage = lock(&self.usage);
        usage.all -= 1;
        if let Some(count @ 2..) = usage.by_address.remove(&self.address) {
            usage.by_address.insert(self.address, count - 1);
        }
    }
}
