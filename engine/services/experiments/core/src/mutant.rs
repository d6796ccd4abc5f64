//! Planted bugs, which the simulator must find. They exist only in builds with debug assertions.

/// A planted bug in the experiments service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutant {
    /// A resent event is counted again.
    RepeatsCounted,
    /// A unit's window starts at the first exposure read, instead of the earliest.
    ArrivalDecides,
    /// A unit that was exposed to two variants stays in one of them.
    MixedKept,
    /// A unit counts before its window has closed.
    OpenWindowsCounted,
    /// An event exactly at the end of a window counts.
    WindowEndIncluded,
    /// A single-look test is used at every look.
    Peeking,
    /// The events of a ratio metric are treated as independent units.
    EventsAsUnits,
    /// The layer slot and the variant are hashed with the same salt.
    SaltShared,
    /// An experiment takes layer slots that belong to another experiment.
    SlotsOverlap,
    /// Exposures from flags are dropped if the cluster does not accept them immediately.
    ExposuresDropped,
    /// Identical events without an ID in one file are merged.
    TwinsMerged,
    /// A violated guardrail stops the experiment but leaves its flag unchanged.
    FlagLeftOn,
}

impl Mutant {
    /// Returns whether this bug is the planted one.
    pub fn is_in(self, planted: Option<Mutant>) -> bool {
        holdfast_planted::ENABLED && planted == Some(self)
    }
}
