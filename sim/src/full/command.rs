//! The external actions that the event queue holds until they are due.

use crate::{disk::DiskFault, plan::Step};

/// An external action on machines.
#[derive(Clone, Copy, Debug)]
pub(super) enum Command {
    /// A step of the plan.
    Step(Step),
    /// The event with this index begins.
    Event(usize),
    /// A full disk has space again.
    FreeSpace { node: u32 },
    /// A lasting error of a disk ends.
    RepairDisk { node: u32, operation: DiskFault },
    /// The network fault with this id ends.
    HealLinks(u32),
    /// The plan's fork begins.
    Fork(u32),
    /// The safety phase is over.
    Heal,
    /// Restarts a process that exited on its own, unless its machine's state has changed since.
    Start { node: u32, incarnation: u32 },
    /// Cuts power, during a job or not, if the cut is still pending for this incarnation.
    CutPower { node: u32, incarnation: u32 },
    /// Kills an ambushed leader if it is still alive, and restarts it after a delay.
    Assassinate {
        fault: u32,
        node: u32,
        incarnation: u32,
        down_ns: u64,
    },
}
