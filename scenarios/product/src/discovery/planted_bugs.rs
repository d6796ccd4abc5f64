//! The planted bugs that this scenario must detect.

use holdfast_harness::{Planted, planted_bugs};

pub(super) const BUGS: &[Planted] = planted_bugs! {
    "discovery" Full {
        "B1" "blob-acknowledged-unsynced" "holdfast-blobs",
            "Pillai et al., OSDI 2014: a rename becomes durable before the file's data",
            "a blob is renamed into place and acknowledged before it is fsynced";
        "B2" "blob-hash-unchecked" "holdfast-blobs",
            "BEP 3 and similar: data from untrusted peers is verified chunk by chunk",
            "a blob from a provider is accepted without hash verification";
        "B3" "blob-drafts-left" "holdfast-blobs",
            "common bug: temporary files outlive their writer",
            "partially written blobs stay on disk after the process exits";
        "B4" "blob-drafts-uncounted" "holdfast-blobs",
            "common quota bug: checked at the start, charged only at the end",
            "in-progress and abandoned uploads do not count towards the quota";
        "B5" "blob-announced-once" "holdfast-node",
            "ipfs/kubo: provider records were not republished",
            "a blob is announced only when it is stored or found at startup";
        "B6" "stored-blobs-not-announced" "holdfast-node",
            "common bug: in-memory state is lost on restart",
            "a node does not announce its existing blobs at startup";
        "B7" "damaged-blob-announced" "holdfast-node",
            "this project, found by this scenario during its development",
            "a corrupt blob is still announced after it was removed";
        "M1" "list-number-not-raised" "holdfast-node",
            "BEP 44: the sequence number of a mutable item must increase",
            "a changed member list keeps the previous sequence number";
        "M2" "older-list-taken" "holdfast-node",
            "The Update Framework: rollback attacks",
            "a member list older than one already seen is accepted";
        "M3" "unsigned-list-believed" "holdfast-node",
            "BEP 44: the requester must verify key and signature",
            "a member list is accepted regardless of who signed it";
        "M4" "hints-forgotten" "holdfast-node",
            "common bug: a lookup result is never passed to its consumer",
            "member addresses from the list are never used to connect";
        "B8" "list-of-one-accepted" "holdfast-discovery",
            "common bootstrap bug: a node that discovers only itself elects itself",
            "a new node forms a separate cluster from a list that names only itself";
        "B9" "listed-nodes-added" "holdfast-discovery",
            "common discovery bug: the registry is taken for the membership",
            "a node becomes a member because a list names it";
        "B10" "plaintext-fallback" "holdfast-cluster",
            "downgrade attacks on opportunistic TLS",
            "a member talks in plaintext to a discovered host that closes the TLS handshake";
    }
};
