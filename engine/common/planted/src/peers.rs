//! The planted bugs of `holdfast-peers`.

/// A planted bug in the driver. Has an effect only with debug assertions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Mutant {
    /// A routing table is overwritten in place, so a power failure can lose both the old and the new version.
    TableInPlace,
    /// A restarted node generates a new ID, ignoring the saved one.
    IdForgotten,
    /// Entries are stored once and never republished.
    NeverRenewed,
    /// Timers use the wall clock: after it is set back, none fires until it has caught up.
    ClockOfTheWall,
}

impl Mutant {
    /// Returns whether this is the planted bug.
    pub fn is_in(self, planted: Option<Mutant>) -> bool {
        crate::ENABLED && planted == Some(self)
    }
}
