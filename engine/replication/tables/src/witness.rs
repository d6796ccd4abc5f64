use crate::Reader;
use holdfast_raft::Index;

/// An observer of one node's tables. The simulator uses it to check them against their earlier states and against other
/// nodes.
pub trait Witness: Send + Sync {
    /// Called when the tables durably reflect all commands up to `applied`, and no later ones.
    fn stand(&self, when: When, applied: Index, reader: Reader<'_>);
}

/// The occasion on which a [`Witness`] is called.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum When {
    /// The tables were just opened, at startup or after being replaced by a copy.
    Opened,
    /// A batch of commands was just applied.
    Applied,
}
