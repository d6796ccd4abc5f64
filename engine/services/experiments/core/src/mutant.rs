//! Planted bugs, which the simulator must find. They exist only in builds with debug assertions.

/// A planted bug of experiments.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutant {
    /// An event that is sent again counts again.
    RepeatsCounted,
    /// The exposure that is read first begins a unit's window, not the earliest.
    ArrivalDecides,
    /// A unit that was seen in two variants stays in one of them.
    MixedKept,
    /// A unit counts before its window is over.
    OpenWindowsCounted,
    /// An event at the very end of a window counts.
    WindowEndIncluded,
    /// A test for one look is used at every look.
    Peeking,
    /// The events of a ratio are taken for independent units.
    EventsAsUnits,
    /// The place in a layer and the variant are drawn with the same salt.
    SaltShared,
    /// An experiment takes slots of its layer that another one has.
    SlotsOverlap,
    /// Exposures from flags are forgotten when the cluster does not take them at once.
    ExposuresDropped,
    /// Equal events without an id in one file are taken for one.
    TwinsMerged,
    /// A broken guardrail stops the experiment, and leaves its flag as it is.
    FlagLeftOn,
}

impl Mutant {
    /// Returns true if this bug is the planted one.
    pub fn is_in(self, planted: Option<Mutant>) -> bool {
        holdfast_planted::ENABLED && planted == Some(self)
    }
}
