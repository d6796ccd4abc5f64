//! The retired words. Each is also rejected in the plural.

/// Words, each with a standard term that often replaces it.
pub(super) type Terms = &'static [(&'static str, &'static str)];

/// Retired everywhere.
pub(super) const EVERYWHERE: Terms = &[
    ("agenda", "work queue"),
    ("annex", "metadata"),
    ("asker", "client"),
    ("chore", "background task"),
    ("clerk", "client"),
    ("dice", "rng"),
    ("door", "listener"),
    ("founder", "initial member"),
    ("liar", "Byzantine node"),
    ("luck", "seed offset"),
    ("newcomer", "joining member"),
    ("patience", "timeout"),
    ("platter", "durable state"),
    ("refusal", "error or rejection"),
    ("rival", "baseline"),
    ("shelf", "cache"),
    ("stranger", "unknown peer"),
    ("twist", "swarm option"),
    ("unfit", "invalid"),
    ("upkeep", "maintenance"),
    ("villain", "Byzantine node"),
];

/// Retired in messages and in names.
pub(super) const IN_MESSAGES: Terms = &[
    ("damage", "corruption"),
    ("damaged", "corrupt"),
    ("folder", "directory"),
    ("judge", "check"),
    ("judged", "checked"),
    ("told", "reported"),
];

/// Retired only in names, because they are ordinary English in a sentence.
pub(super) const IN_NAMES: Terms = &[
    ("answer", "response"),
    ("answered", "responded"),
    ("answering", "responding"),
    ("asked", "request"),
    ("banker", "client"),
    ("birth", "data id"),
    ("brake", "pause"),
    ("carried", "applied"),
    ("carrying", "handler"),
    ("course", "interlock"),
    ("desk", "context"),
    ("doubts", "warnings"),
    ("draws", "rng"),
    ("errand", "job"),
    ("founding", "bootstrap"),
    ("hands", "context"),
    ("heard", "received"),
    ("held", "guard"),
    ("kept", "retained"),
    ("kin", "same cluster"),
    ("lab", "handle"),
    ("mend", "repair"),
    ("most", "limit"),
    ("news", "status"),
    ("people", "workload"),
    ("person", "client"),
    ("piece", "chunk"),
    ("place", "index"),
    ("refuse", "reject"),
    ("refused", "rejected"),
    ("refusing", "rejecting"),
    ("rig", "test hooks"),
    ("sighting", "observation"),
    ("society", "workload"),
    ("spares", "pool"),
    ("spoiler", "fault"),
    ("tell", "report"),
    ("trouble", "error"),
    ("wanted", "requested"),
    ("why", "reason"),
    ("wish", "request"),
    ("wishes", "requests"),
    ("zoo", "planted bugs"),
];

/// Retired only in the names of files, where they do not say what the file is for.
pub(super) const IN_FILE_NAMES: Terms = &[
    ("floor", "layer"),
    ("greet", "handshake"),
    ("guest", "auth"),
    ("keeper", "quota"),
    ("life", "lifecycle"),
    ("look", "lookup"),
    ("made", "serialized"),
    ("meeting", "discovery"),
    ("portrait", "summary"),
    ("sought", "target"),
    ("tidy", "compaction"),
    ("truth", "expected"),
    ("whole", "full"),
];

/// Standard terms that contain a retired word.
pub(super) const PHRASES: &[&str] = &[
    "at_most",
    "connection_refused",
    "decimal_places",
    "in_place",
    "most_significant",
];
