//! The planted bugs that this scenario must detect.

use holdfast_harness::{Planted, planted_bugs};

/// The bugs, by lane.
pub const BUGS: &[Planted] = planted_bugs! {
    "raft-kv" Fast {
        "R1" "commit-old-term-by-counting" "holdfast-raft",
            "Raft, section 5.4.2, figure 8",
            "an entry of an older term is committed by counting replicas";
        "R3" "vote-before-sync" "holdfast-raft",
            "nodedb#161, raft-java#57",
            "a vote is granted before the term and vote are durable";
        "R4" "split-hard-state" "holdfast-log",
            "hashicorp/raft#661",
            "term and vote are persisted in two writes";
        "R7" "truncate-without-conflict" "holdfast-raft",
            "Raft, section 5.3; common bug with reordered appends",
            "a follower truncates its log on an append that has no conflict";
        "R8" "acknowledge-last-index" "holdfast-raft",
            "common bug: the match index is taken from the end of the follower's log",
            "a follower acknowledges its own last index instead of the last index of the append";
        "R9" "acknowledge-before-sync" "holdfast-raft",
            "etcd-io/etcd#14370",
            "appended entries are acknowledged before they are durable";
        "R11" "read-before-commit-in-term" "holdfast-raft",
            "etcd-io/etcd#7331, tikv/tikv#6340",
            "a new leader serves reads before it has committed an entry of its term";
        "R13" "lease-without-drift-margin" "holdfast-raft",
            "Ongaro's dissertation, section 6.4.1",
            "a lease lasts a full election timeout on the leader's clock, with no margin for clock drift";
        "R14" "lease-outlives-order" "holdfast-raft",
            "tikv/raft-rs#234, tikv/tikv#1593: a delayed request to campaign",
            "a leader keeps its lease after requesting that another node campaign";
        "R17" "applied-index-behind-state" "holdfast-replica",
            "etcd-io/etcd#13766, #14685",
            "the applied index is persisted separately from the data: an entry is applied twice after a crash";
        "R18" "sessions-not-in-snapshot" "holdfast-replica",
            "Ongaro's dissertation, section 6.3",
            "the session table is missing from snapshots: a retried command is applied twice";
        "H1" "proposal-taken-twice" "holdfast-raft",
            "found by this simulator: forwarding assumes that messages are not duplicated",
            "a leader accepts a forwarded proposal twice when the network duplicates it";
        "H2" "commit-hint-ahead-of-disk" "holdfast-raft",
            "this project, before its first release",
            "the commit index persisted with the vote is ahead of the durable log: a torn tail is mistaken for corruption";
        "M21" "empty-disk-votes" "holdfast-raft",
            "etcd-io/etcd, --initial-cluster-state new on a member that had data; this project, found by an operator",
            "a replica that has lost its disk votes as if it had never voted";
        "M22" "admitted-at-once" "holdfast-raft",
            "Viewstamped Replication Revisited, section 4.3: recovery before the log is complete",
            "a replica that has lost its disk is readmitted before the others have everything it had acknowledged";
        "M23" "changes-overlap" "holdfast-raft",
            "Ongaro, raft-dev 2015: bug in single-server membership changes",
            "a membership change starts before the previous one is applied";
        "M24" "change-forgotten" "holdfast-raft",
            "this project, found by this simulator",
            "a restarted replica uses a membership configuration that is known to be superseded";
        "M5" "founders-in-snapshot" "holdfast-replica",
            "etcd-io/etcd#12469 and similar: membership inconsistent with the snapshot",
            "a snapshot records the initial members instead of the current ones";
        "M6" "lost-vote-forgiven" "holdfast-replica",
            "common bug: a missing file is treated as a new, empty one",
            "a replica starts although it has a log but no term and vote";
        "M7" "lost-log-forgiven" "holdfast-replica",
            "common bug: a missing file is treated as a new, empty one",
            "a replica starts although it has a vote but no log";
        "M10" "suspended-time-not-counted" "holdfast-replica",
            "Linux's CLOCK_MONOTONIC, which most runtimes use",
            "the clock stops while the machine is suspended: a lease outlives its expiry";
        "D1" "torn-tail-is-fatal" "holdfast-log",
            "rabbitmq/ra#283",
            "a torn record at the end of the log prevents the node from starting";
        "D3" "keep-torn-tail" "holdfast-log",
            "acoustid-index#157, amelie#17",
            "a torn tail is not truncated: records appended after it are lost on the next restart";
        "D5" "padding-read-last" "holdfast-log",
            "this project, version 1: a single 300 KB value prevented all nodes from restarting",
            "a record larger than the read buffer is used before it is fully read";
        "W1" "tombstone-compacted" "holdfast-kv-core",
            "etcd-io/etcd#18089, #19179: watches that start at the compaction revision",
            "a compaction drops tombstones at the compaction revision";
        "W2" "revision-cut" "holdfast-kv-core",
            "kragniz/python-etcd3#729: a watch that resumes in the middle of a transaction",
            "a page of events ends in the middle of a revision, and the next page starts at the following revision";
        "W4" "count-stops-at-limit" "holdfast-kv-core",
            "etcd-io/etcd#6145, #13056",
            "a range read stops counting keys at its limit";
        "W5" "open-range-unchecked" "holdfast-kv-core",
            "etcd-io/etcd#22445",
            "a transaction may put a key that it also deletes, if the deleted range is open-ended";
        "W6" "failure-branch-unchecked" "holdfast-kv-core",
            "etcd-io/etcd#4376, #16380: unvalidated branches",
            "the failure branch of a transaction may put a key twice";
        "W7" "missing-never-differs" "holdfast-kv-core",
            "etcd-io/etcd#10566",
            "a not-equal comparison is always false for a missing key";
        "W8" "missing-is-empty" "holdfast-kv-core",
            "etcd-io/etcd#3920, #3921: comparisons with missing keys",
            "a missing key compares equal to the empty value";
        "W9" "future-watch-goes-back" "holdfast-kv-core",
            "etcd-io/etcd#20221",
            "a watch from a future revision resumes from the current revision";
        "W10" "lone-tombstone-dropped" "holdfast-kv-core",
            "etcd-io/etcd#19188",
            "loading a snapshot drops a tombstone that is the only remaining version of its key";
        "R2" "votes-kept" "holdfast-raft",
            "common bug: Raft, section 5.2",
            "a candidate that campaigns again counts votes from its previous term";
        "R12" "read-joins-round" "holdfast-raft",
            "etcd-io/etcd#20418",
            "a read is confirmed by heartbeats that were sent before it started";
        "R15" "refused-bytes-counted" "holdfast-raft",
            "common quota bug: a reservation is not released after an error",
            "rejected proposals count towards the limit on uncommitted bytes";
        "R19" "large-outcome-forgotten" "holdfast-replica",
            "common idempotency bug: a response is too large for the response cache",
            "a command whose outcome is too large to cache is applied again on retry";
    }
    "raft-kv" Full {
        "W3" "page-of-now" "holdfast-kv",
            "kubernetes/kubernetes#67284: pages of one list come from different points in time",
            "later pages of a range are read at the current revision instead of that of the first page";
        "M8" "recovery-not-told" "holdfast-replica",
            "this project, found by an operator; etcd prevents it by giving a restored cluster a new id",
            "after single-node recovery, a node accepts members that still have pre-recovery data";
        "M9" "recovery-unconfirmed" "holdfast-replica",
            "this project, found by an operator",
            "a mistakenly recovered node becomes leader alongside a healthy cluster and stops its members";
        "M13" "folder-not-told" "holdfast-replica",
            "this project, found by a new user; etcd never reuses a member id",
            "a replaced disk is reattached, and its old state is mistaken for that of the new disk";
        "M14" "refusal-forgotten" "holdfast-replica",
            "this project, found by an operator",
            "members excluded by a recovery keep serving while the recovered node is down";
        "M15" "folder-not-asked" "holdfast-replica",
            "this project, found by an operator",
            "a running member that is removed and added again never becomes a voter";
        "M16" "addresses-not-read" "holdfast-replica",
            "this project, found by an operator",
            "a starting member ignores the peer addresses in its snapshot";
        "M17" "begun-at-once" "holdfast-node",
            "this project, found by a new user",
            "a member that has lost its disk bootstraps a new cluster and accepts writes that are then lost";
        "M18" "folders-from-hearsay" "holdfast-replica",
            "this project, found by this simulator",
            "a new leader still expects the data directory that a member had before losing its disk, and locks the member out";
        "M19" "messages-cut-off" "holdfast-replica",
            "this project, found by a multi-process test",
            "connections in a new cluster are re-established, and their in-flight requests never get a response";
        "M12" "birth-not-told" "holdfast-replica",
            "this project, found by a new user; etcd prevents it with a random component in its cluster id",
            "a member is accepted with the data directory of another cluster that has the same name and initial members";
    }
};
