//! A node's memory and disk budgets. A request reserves from them before its command enters the log, because a
//! committed command cannot be rejected.

mod disk;
mod memory;
mod message;
mod request;

pub(crate) use disk::has_own_files;
pub use disk::{DiskBudget, SHARED_TABLES};
pub use memory::{MemoryBudget, Reservation, json_bytes};
pub(crate) use message::MessageMemory;
pub(crate) use request::{SMALL_RESPONSE_BYTES, offloaded};
pub use request::{admit_write, charge_read};

use holdfast_host::Host;
use std::sync::LazyLock;

/// The budgets of one node. They are an [extension](Host::with_extension) of its host.
#[derive(Default)]
pub struct Budgets {
    /// The memory for requests in flight.
    pub memory: MemoryBudget,
    /// The disk reserve and the services' quotas.
    pub disk: DiskBudget,
}

impl Budgets {
    /// Returns a host that has these budgets.
    pub fn attach(host: &Host, memory: MemoryBudget, disk: DiskBudget) -> Host {
        host.with_extension(Budgets { memory, disk })
    }

    /// Returns the budgets of a host. They are unlimited unless some were [attached](Budgets::attach).
    pub fn of(host: &Host) -> &Budgets {
        static UNLIMITED: LazyLock<Budgets> = LazyLock::new(Budgets::default);
        host.extension().unwrap_or(&UNLIMITED)
    }
}

/// The resources of a node, where they are known.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Capacity {
    /// The memory that the process may use.
    pub memory_bytes: Option<u64>,
    /// The size of the data directory plus the free space on its disk.
    pub disk_bytes: Option<u64>,
}

impl Capacity {
    /// The size below which no setting is lowered.
    const MIN_BYTES: u64 = 1 << 20;

    /// Lowers a size to a fraction of the memory and a fraction of the disk, unless it differs from its default. A
    /// divisor of zero ignores that resource.
    pub fn fit(self, size: &mut u64, default: u64, (of_memory, of_disk): (u64, u64)) {
        let share = |total: Option<u64>, divisor| total?.checked_div(divisor);
        let shares = [
            share(self.memory_bytes, of_memory),
            share(self.disk_bytes, of_disk),
        ];
        if *size == default {
            let shares = shares.into_iter().flatten();
            *size = shares.fold(default, |size, share| size.min(share.max(Self::MIN_BYTES)));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_default_sizes_are_reduced_to_fit_capacity() {
        const MIB: u64 = 1 << 20;
        let capacity = Capacity {
            memory_bytes: Some(1024 * MIB),
            disk_bytes: Some(64 * MIB),
        };
        let fitted = |mut size, divisors| {
            capacity.fit(&mut size, 256 * MIB, divisors);
            size / MIB
        };

        assert_eq!(fitted(256 * MIB, (16, 0)), 64);
        assert_eq!(fitted(256 * MIB, (16, 32)), 2);
        assert_eq!(fitted(256 * MIB, (2, 0)), 256);
        assert_eq!(fitted(256 * MIB, (0, 1000)), 1);
        assert_eq!(fitted(500 * MIB, (16, 32)), 500);
    }
}
