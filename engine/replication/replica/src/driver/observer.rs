//! The hook through which the simulator checks a running replica.

use crate::{Output, Replica};

/// A read-only hook into a running replica. The simulator uses it to check Raft inside a complete node.
///
/// Its methods are called from the replica's own task, so they observe the core's actions in their exact order.
pub trait Observer<S>: Send + Sync {
    /// Called after recovery, before the replica joins its group. `repaired` is whether a torn write was truncated from
    /// the log.
    fn started(&self, replica: &Replica<S>, repaired: bool);

    /// Called before `output` is processed. The core may have handled further inputs since it emitted the output.
    fn output(&self, replica: &Replica<S>, output: &Output<S>);

    /// Called when all outputs have been processed, before the next input.
    fn settled(&self, replica: &Replica<S>);
}
