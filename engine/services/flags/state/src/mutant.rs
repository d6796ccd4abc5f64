/// A planted bug for testing the simulator. Takes effect only with debug assertions enabled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutant {
    /// F1: a node never checks with the cluster again after loading the flags once.
    NeverConfirmed,
    /// F2: a node checks for changes with a local read instead of a linearizable one.
    AskedItself,
    /// F3: a node treats a failed cluster read as "no changes".
    SilenceForgiven,
    /// F4: a client that has seen a newer version is served an older one.
    OlderVersionTold,
    /// F5: a flag file overwrites a version that its author has not seen.
    VersionIgnored,
    /// F6: nodes are notified only of the first version of a set.
    ChangeNotCounted,
    /// F7: the version is part of the bucketing salt, so each change reassigns users.
    SaltedByVersion,
    /// F8: a set's version advances, but its rules stay as first loaded.
    RulesKept,
    /// F9: a resumed change stream skips the changes that the client missed.
    ResumedFromNow,
}

impl Mutant {
    /// All planted bugs.
    pub const ALL: [Mutant; 9] = [
        Mutant::NeverConfirmed,
        Mutant::AskedItself,
        Mutant::SilenceForgiven,
        Mutant::OlderVersionTold,
        Mutant::VersionIgnored,
        Mutant::ChangeNotCounted,
        Mutant::SaltedByVersion,
        Mutant::RulesKept,
        Mutant::ResumedFromNow,
    ];
}
