/// A bug that is planted to measure the simulator. Has an effect only where debug assertions are on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutant {
    /// F1: a node that has known the flags once never asks the cluster again.
    NeverConfirmed,
    /// F2: a node asks itself whether there is anything new, not the cluster.
    AskedItself,
    /// F3: a node takes silence of the cluster for "nothing new".
    SilenceForgiven,
    /// F4: a client that has seen a newer version is answered from an older one.
    OlderVersionTold,
    /// F5: a flag file replaces one that its author has not seen.
    VersionIgnored,
    /// F6: only the first version of a set is told to the nodes.
    ChangeNotCounted,
    /// F7: the version is part of what places a user, so that each change draws anew.
    SaltedByVersion,
    /// F8: rules stay as they were when a set was read first, and its version goes on.
    RulesKept,
    /// F9: a stream of changes that a client resumes begins with what comes next, not with what the client missed.
    ResumedFromNow,
}

impl Mutant {
    /// Every bug.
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
