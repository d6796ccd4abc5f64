//! The bug zoo: documented bugs of other systems, planted one at a time behind a run-time switch that exists only with
//! debug assertions. The simulator is measured by how many it finds, and in how many seeds.

use crate::SCENARIOS;
use holdfast_record::{Lane, worker::MutantInfo};
use holdfast_replica::Mutant;

/// The switch that plants a bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Switch {
    /// In a replica, its log or its Raft.
    Replica(Mutant),
    /// In the key-value store.
    Kv(holdfast_kv::Mutant),
    /// In the service tables, or in the storage layer under SQLite.
    Tables(holdfast_tables::Mutant),
    /// In the link checker.
    Links(holdfast_links::Mutant),
    /// In a DHT node.
    Kademlia(holdfast_kademlia::Mutant),
    /// In the DHT driver.
    Peers(holdfast_peers::Mutant),
    /// In the blob store or in blob fetching.
    Blobs(holdfast_blobs::Mutant),
    /// In the node's cluster discovery or blob announcements.
    Node(holdfast_node::Mutant),
    /// A bug that the scenario declares itself, by number.
    OfScenario(u8),
}

/// One planted bug.
#[derive(Debug)]
pub struct Planted {
    /// Its name on the command line.
    pub name: &'static str,
    /// Its id in the zoo.
    pub id: &'static str,
    /// The system or publication where it was observed.
    pub source: &'static str,
    /// A description of the bug.
    pub description: &'static str,
    /// The package in which it is planted.
    pub package: &'static str,
    /// The scenario that must detect it.
    pub scenario: &'static str,
    /// The lane that must detect it.
    pub lane: Lane,
    /// The switch.
    pub switch: Switch,
}

impl Planted {
    /// Returns the description that `seeds mutants` prints.
    pub fn info(&self) -> MutantInfo {
        MutantInfo {
            name: self.name.into(),
            id: self.id.into(),
            source: self.source.into(),
            description: self.description.into(),
            package: self.package.into(),
            scenario: self.scenario.into(),
            lane: self.lane,
        }
    }

    /// Returns the bug if it is in a replica.
    pub fn replica(&self) -> Option<Mutant> {
        match self.switch {
            Switch::Replica(mutant) => Some(mutant),
            _ => None,
        }
    }

    /// Returns the bug if it is in the key-value store.
    pub fn kv(&self) -> Option<holdfast_kv::Mutant> {
        match self.switch {
            Switch::Kv(mutant) => Some(mutant),
            _ => None,
        }
    }

    /// Returns the bug if it is in the tables.
    pub fn tables(&self) -> Option<holdfast_tables::Mutant> {
        match self.switch {
            Switch::Tables(mutant) => Some(mutant),
            _ => None,
        }
    }

    /// Returns the bug if it is in a DHT node.
    pub fn kademlia(&self) -> Option<holdfast_kademlia::Mutant> {
        match self.switch {
            Switch::Kademlia(mutant) => Some(mutant),
            _ => None,
        }
    }

    /// Returns the bug if it is in the DHT driver.
    pub fn peers(&self) -> Option<holdfast_peers::Mutant> {
        match self.switch {
            Switch::Peers(mutant) => Some(mutant),
            _ => None,
        }
    }

    /// Returns the bug if it is in the blob store or in blob fetching.
    pub fn blobs(&self) -> Option<holdfast_blobs::Mutant> {
        match self.switch {
            Switch::Blobs(mutant) => Some(mutant),
            _ => None,
        }
    }

    /// Returns the bug if it is in the node itself.
    pub fn node(&self) -> Option<holdfast_node::Mutant> {
        match self.switch {
            Switch::Node(mutant) => Some(mutant),
            _ => None,
        }
    }

    /// Returns the bug if it is in the link checker.
    pub fn links(&self) -> Option<holdfast_links::Mutant> {
        match self.switch {
            Switch::Links(mutant) => Some(mutant),
            _ => None,
        }
    }
}

/// Returns all planted bugs.
pub fn mutants() -> Vec<&'static Planted> {
    let own = SCENARIOS.iter().flat_map(|scenario| scenario.planted());
    MUTANTS.iter().chain(own).collect()
}

/// Returns the planted bug with this name or id.
pub fn find(name: &str) -> Option<&'static Planted> {
    let mut all = mutants().into_iter();
    all.find(|one| one.name == name || one.id == name)
}

macro_rules! zoo {
    ($($scenario:literal $lane:ident {
        $($id:literal $name:literal $package:literal $switch:expr, $source:literal, $description:literal;)*
    })*) => {
        &[$($($crate::Planted {
            name: $name,
            id: $id,
            source: $source,
            description: $description,
            package: $package,
            scenario: $scenario,
            lane: holdfast_record::Lane::$lane,
            switch: $switch,
        }),*),*]
    };
}

pub(crate) use zoo;

/// The planted bugs of the scenarios that declare none themselves.
pub const MUTANTS: &[Planted] = {
    use Switch::{Blobs, Kademlia, Kv, Links, Node, Peers, Replica, Tables};
    use holdfast_blobs::Mutant as B;
    use holdfast_kademlia::{CodecMutant as D, Mutant as K, StoreMutant as S};
    use holdfast_kv::Mutant as V;
    use holdfast_links::Mutant as C;
    use holdfast_log::Mutant as L;
    use holdfast_node::Mutant as N;
    use holdfast_peers::Mutant as P;
    use holdfast_raft::Mutant as R;
    use holdfast_tables::Mutant as T;
    zoo! {
        "raft-kv" Fast {
            "R1" "commit-old-term-by-counting" "holdfast-raft" Replica(Mutant::Raft(R::CommitOldTermByCounting)),
                "Raft, section 5.4.2, figure 8",
                "an entry of an older term is committed by counting replicas";
            "R3" "vote-before-sync" "holdfast-raft" Replica(Mutant::Raft(R::VoteBeforeSync)),
                "nodedb#161, raft-java#57",
                "a vote is granted before the term and vote are durable";
            "R4" "split-hard-state" "holdfast-log" Replica(Mutant::Log(L::SplitRegisterWrite)),
                "hashicorp/raft#661",
                "term and vote are persisted in two writes";
            "R7" "truncate-without-conflict" "holdfast-raft" Replica(Mutant::Raft(R::TruncateWithoutConflict)),
                "Raft, section 5.3; common bug with reordered appends",
                "a follower truncates its log on an append that has no conflict";
            "R8" "acknowledge-last-index" "holdfast-raft" Replica(Mutant::Raft(R::AcknowledgeLastIndex)),
                "common bug: the match index is taken from the end of the follower's log",
                "a follower acknowledges its own last index instead of the last index of the append";
            "R9" "acknowledge-before-sync" "holdfast-raft" Replica(Mutant::Raft(R::AcknowledgeBeforeSync)),
                "etcd-io/etcd#14370",
                "appended entries are acknowledged before they are durable";
            "R11" "read-before-commit-in-term" "holdfast-raft" Replica(Mutant::Raft(R::ReadBeforeCommitInTerm)),
                "etcd-io/etcd#7331, tikv/tikv#6340",
                "a new leader serves reads before it has committed an entry of its term";
            "R13" "lease-without-drift-margin" "holdfast-raft" Replica(Mutant::Raft(R::LeaseWithoutDriftMargin)),
                "Ongaro's dissertation, section 6.4.1",
                "a lease lasts a full election timeout on the leader's clock, with no margin for clock drift";
            "R14" "lease-outlives-order" "holdfast-raft" Replica(Mutant::Raft(R::LeaseOutlivesOrder)),
                "tikv/raft-rs#234, tikv/tikv#1593: a delayed request to campaign",
                "a leader keeps its lease after requesting that another node campaign";
            "R17" "applied-index-behind-state" "holdfast-replica" Replica(Mutant::AppliedIndexBehindState),
                "etcd-io/etcd#13766, #14685",
                "the applied index is persisted separately from the data: an entry is applied twice after a crash";
            "R18" "sessions-not-in-snapshot" "holdfast-replica" Replica(Mutant::SessionsNotInSnapshot),
                "Ongaro's dissertation, section 6.3",
                "the session table is missing from snapshots: a retried command is applied twice";
            "H1" "proposal-taken-twice" "holdfast-raft" Replica(Mutant::Raft(R::ProposalTakenTwice)),
                "found by this simulator: forwarding assumes that messages are not duplicated",
                "a leader accepts a forwarded proposal twice when the network duplicates it";
            "H2" "commit-hint-ahead-of-disk" "holdfast-raft" Replica(Mutant::Raft(R::CommitHintAheadOfDisk)),
                "this project, before its first release",
                "the commit index persisted with the vote is ahead of the durable log: a torn tail is mistaken for corruption";
            "M21" "empty-disk-votes" "holdfast-raft" Replica(Mutant::Raft(R::EmptyDiskVotes)),
                "etcd-io/etcd, --initial-cluster-state new on a member that had data; this project, found by an operator",
                "a replica that has lost its disk votes as if it had never voted";
            "M22" "admitted-at-once" "holdfast-raft" Replica(Mutant::Raft(R::AdmittedAtOnce)),
                "Viewstamped Replication Revisited, section 4.3: recovery before the log is complete",
                "a replica that has lost its disk is readmitted before the others have everything it had acknowledged";
            "M23" "changes-overlap" "holdfast-raft" Replica(Mutant::Raft(R::ChangesOverlap)),
                "Ongaro, raft-dev 2015: bug in single-server membership changes",
                "a membership change starts before the previous one is applied";
            "M24" "change-forgotten" "holdfast-raft" Replica(Mutant::Raft(R::ChangeForgotten)),
                "this project, found by this simulator",
                "a restarted replica uses a membership configuration that is known to be superseded";
            "M5" "founders-in-snapshot" "holdfast-replica" Replica(Mutant::FoundersInSnapshot),
                "etcd-io/etcd#12469 and similar: membership inconsistent with the snapshot",
                "a snapshot records the initial members instead of the current ones";
            "M6" "lost-vote-forgiven" "holdfast-replica" Replica(Mutant::LostVoteForgiven),
                "common bug: a missing file is treated as a new, empty one",
                "a replica starts although it has a log but no term and vote";
            "M7" "lost-log-forgiven" "holdfast-replica" Replica(Mutant::LostLogForgiven),
                "common bug: a missing file is treated as a new, empty one",
                "a replica starts although it has a vote but no log";
            "M10" "suspended-time-not-counted" "holdfast-replica" Replica(Mutant::SuspendedTimeNotCounted),
                "Linux's CLOCK_MONOTONIC, which most runtimes use",
                "the clock stops while the machine is suspended: a lease outlives its expiry";
            "M11" "able-unasked" "holdfast-replica" Replica(Mutant::AbleUnasked),
                "hashicorp/raft's protocol versions: all members must be upgraded before the new version is used",
                "a leader changes the membership before all members are upgraded: old members stop at the new entry";
            "D1" "torn-tail-is-fatal" "holdfast-log" Replica(Mutant::Log(L::TornTailIsFatal)),
                "rabbitmq/ra#283",
                "a torn record at the end of the log prevents the node from starting";
            "D3" "keep-torn-tail" "holdfast-log" Replica(Mutant::Log(L::KeepTornTail)),
                "acoustid-index#157, amelie#17",
                "a torn tail is not truncated: records appended after it are lost on the next restart";
            "D5" "padding-read-last" "holdfast-log" Replica(Mutant::Log(L::PaddingReadLast)),
                "this project, version 1: a single 300 KB value prevented all nodes from restarting",
                "a record larger than the read buffer is used before it is fully read";
            "W1" "tombstone-compacted" "holdfast-kv" Kv(V::TombstoneCompacted),
                "etcd-io/etcd#18089, #19179: watches that start at the compaction revision",
                "a compaction drops tombstones at the compaction revision";
            "W2" "revision-cut" "holdfast-kv" Kv(V::RevisionCut),
                "kragniz/python-etcd3#729: a watch that resumes in the middle of a transaction",
                "a page of events ends in the middle of a revision, and the next page starts at the following revision";
            "W4" "count-stops-at-limit" "holdfast-kv" Kv(V::CountStopsAtLimit),
                "etcd-io/etcd#6145, #13056",
                "a range read stops counting keys at its limit";
            "W5" "open-range-unchecked" "holdfast-kv" Kv(V::OpenRangeUnchecked),
                "etcd-io/etcd#22445",
                "a transaction may put a key that it also deletes, if the deleted range is open-ended";
            "W6" "failure-branch-unchecked" "holdfast-kv" Kv(V::FailureBranchUnchecked),
                "etcd-io/etcd#4376, #16380: unvalidated branches",
                "the failure branch of a transaction may put a key twice";
            "W7" "missing-never-differs" "holdfast-kv" Kv(V::MissingNeverDiffers),
                "etcd-io/etcd#10566",
                "a not-equal comparison is always false for a missing key";
            "W8" "missing-is-empty" "holdfast-kv" Kv(V::MissingIsEmpty),
                "etcd-io/etcd#3920, #3921: comparisons with missing keys",
                "a missing key compares equal to the empty value";
            "W9" "future-watch-goes-back" "holdfast-kv" Kv(V::FutureWatchGoesBack),
                "etcd-io/etcd#20221",
                "a watch from a future revision resumes from the current revision";
            "W10" "lone-tombstone-dropped" "holdfast-kv" Kv(V::LoneTombstoneDropped),
                "etcd-io/etcd#19188",
                "loading a snapshot drops a tombstone that is the only remaining version of its key";
            "R2" "votes-kept" "holdfast-raft" Replica(Mutant::Raft(R::VotesKept)),
                "common bug: Raft, section 5.2",
                "a candidate that campaigns again counts votes from its previous term";
            "R12" "read-joins-round" "holdfast-raft" Replica(Mutant::Raft(R::ReadJoinsRound)),
                "etcd-io/etcd#20418",
                "a read is confirmed by heartbeats that were sent before it started";
            "R15" "refused-bytes-counted" "holdfast-raft" Replica(Mutant::Raft(R::RefusedBytesCounted)),
                "common quota bug: a reservation is not released after an error",
                "rejected proposals count towards the limit on uncommitted bytes";
            "R19" "large-outcome-forgotten" "holdfast-replica" Replica(Mutant::LargeOutcomeForgotten),
                "common idempotency bug: a response is too large for the response cache",
                "a command whose outcome is too large to cache is applied again on retry";
        }
        "raft-kv" Full {
            "W3" "page-of-now" "holdfast-kv" Kv(V::PageOfNow),
                "kubernetes/kubernetes#67284: pages of one list come from different points in time",
                "later pages of a range are read at the current revision instead of that of the first page";
            "M8" "recovery-not-told" "holdfast-replica" Replica(Mutant::RecoveryNotTold),
                "this project, found by an operator; etcd prevents it by giving a restored cluster a new id",
                "after single-node recovery, a node accepts members that still have pre-recovery data";
            "M9" "recovery-unconfirmed" "holdfast-replica" Replica(Mutant::RecoveryUnconfirmed),
                "this project, found by an operator",
                "a mistakenly recovered node becomes leader alongside a healthy cluster and stops its members";
            "M13" "folder-not-told" "holdfast-replica" Replica(Mutant::FolderNotTold),
                "this project, found by a new user; etcd never reuses a member id",
                "a replaced disk is reattached, and its old state is mistaken for that of the new disk";
            "M14" "refusal-forgotten" "holdfast-replica" Replica(Mutant::RefusalForgotten),
                "this project, found by an operator",
                "members excluded by a recovery keep serving while the recovered node is down";
            "M15" "folder-not-asked" "holdfast-replica" Replica(Mutant::FolderNotAsked),
                "this project, found by an operator",
                "a running member that is removed and added again never becomes a voter";
            "M16" "addresses-not-read" "holdfast-replica" Replica(Mutant::AddressesNotRead),
                "this project, found by an operator",
                "a starting member ignores the peer addresses in its snapshot";
            "M17" "begun-at-once" "holdfast-node" Replica(Mutant::BegunAtOnce),
                "this project, found by a new user",
                "a member that has lost its disk bootstraps a new cluster and accepts writes that are then lost";
            "M18" "folders-from-hearsay" "holdfast-replica" Replica(Mutant::FoldersFromHearsay),
                "this project, found by this simulator",
                "a new leader still expects the data directory that a member had before losing its disk, and locks the member out";
            "M19" "messages-cut-off" "holdfast-replica" Replica(Mutant::MessagesCutOff),
                "this project, found by a multi-process test",
                "connections in a new cluster are re-established, and their in-flight requests never get a response";
            "M12" "birth-not-told" "holdfast-replica" Replica(Mutant::BirthNotTold),
                "this project, found by a new user; etcd prevents it with a random component in its cluster id",
                "a member is accepted with the data directory of another cluster that has the same name and initial members";
        }
        "links" Full {
            "T2" "outbox-row-forgotten" "holdfast-tables" Tables(T::RowForgottenAtStart),
                "common message queue bug: acknowledging on receipt instead of on completion",
                "an outbox row is deleted when its attempt starts: a crash loses it";
            "T9" "row-ids-reused" "holdfast-tables" Tables(T::IdsReused),
                "MySQL bug 199: the id counter is derived from the remaining rows",
                "the id of the last outbox row is reused after that row is deleted";
            "T8" "revoked-performed" "holdfast-tables" Tables(T::RevokedPerformed),
                "found by this simulator: a worker keeps rows in memory after reading them",
                "revoked outbox rows are still executed";
            "T5" "sqlite-without-sync" "holdfast-sqlite" Tables(T::NoSync),
                "SQLite, How To Corrupt, section 3.1",
                "database fsyncs are no-ops";
            "T7" "copy-before-commands" "holdfast-sqlite" Tables(T::HeldWithoutLog),
                "SQLite, How To Corrupt, section 1.4",
                "a replica is sent the database file without the latest commands, which are still in the write-ahead log";
            "L1" "loop-without-cookies" "holdfast-http" Links(C::LoopWithoutCookies),
                "lychee#1430 and similar: consent walls",
                "a redirect back to an earlier URL is treated as a loop even if cookies were set in between";
            "L2" "gap-by-wall-clock" "holdfast-http" Links(C::GapByWallClock),
                "common bug: durations measured with an adjustable clock",
                "the delay between requests to a host is measured with the wall clock";
            "L3" "delay-forgotten" "holdfast-links" Links(C::DelayForgotten),
                "leader state that is lost on failover",
                "a link checker that takes over does not reload the hosts' crawl delays";
            "L4" "robots-shared" "holdfast-links" Links(C::RobotsShared),
                "RFC 9309, section 2.3: rules apply per origin",
                "one host's robots.txt is applied to all hosts";
            "L5" "fragments-undecoded" "holdfast-links" Links(C::FragmentsUndecoded),
                "HTML, section 7.4.6.4; lychee#1467",
                "fragments are compared without percent-decoding";
            "L6" "counted-twice" "holdfast-links" Links(C::CountedTwice),
                "common bug: cancelled work still delivers results",
                "a cancelled job's rows stay in the outbox, and a verdict is counted each time it arrives";
            "L7" "retry-after-ignored" "holdfast-links" Links(C::RetryAfterIgnored),
                "RFC 9110, section 10.2.3",
                "Retry-After is ignored, and the request is retried with the normal backoff";
            "L8" "gap-of-the-first-job" "holdfast-links" Links(C::GapOfTheFirst),
                "this project, found by this simulator",
                "an origin keeps the request delay of the first job that visited it, ignoring later jobs' settings";
            "T1" "applied-index-apart" "holdfast-tables" Tables(T::AppliedIndexApart),
                "etcd-io/etcd#13766, #14685: the same bug in an on-disk database",
                "the applied index is written in a separate transaction after the commands";
            "T6" "lax-names" "holdfast-sqlite" Tables(T::LaxNames),
                "SQLite, How To Corrupt, section 3.2: a deleted journal reappears, or the database is lost",
                "directories are not fsynced when SQLite creates or removes files";
        }
        "kademlia" Fast {
            "K1" "shortlist-drops-asked" "holdfast-kademlia" Kademlia(K::ShortlistDropsAsked),
                "common iterative lookup bug: the shortlist is truncated while responses are in flight",
                "truncating a lookup's shortlist drops nodes with pending queries: the lookup never finishes";
            "K2" "distance-backwards" "holdfast-kademlia" Kademlia(K::DistanceBackwards),
                "common byte order bug",
                "distances are compared starting from the last byte";
            "K6" "unverified-contacts" "holdfast-kademlia" Kademlia(K::UnverifiedContacts),
                "status-im/nim-eth PR#308 and similar",
                "contacts from other nodes' replies are added to the routing table without verification";
            "K7" "bucket-overfull" "holdfast-kademlia" Kademlia(K::BucketOverfull),
                "BEP 5, routing table: a bucket holds k nodes",
                "a bucket may hold more than k contacts";
            "K8" "alive-by-asking" "holdfast-kademlia" Kademlia(K::AliveByAsking),
                "BEP 5, routing table: a good node has responded to a query",
                "a contact is considered alive because it sent a query, even from a spoofed address";
            "K9" "live-replaced" "holdfast-kademlia" Kademlia(K::LiveReplaced),
                "Maymounkov and Mazieres 2002, section 2.2: least-recently seen eviction, live nodes never removed",
                "a new contact evicts a live one";
            "K10" "reply-from-anywhere" "holdfast-kademlia" Kademlia(K::ReplyFromAnywhere),
                "libtorrent, test_dht: rpc_reply_ignores_wrong_port",
                "a reply is accepted from any address";
            "K12" "own-bucket-refreshed" "holdfast-kademlia" Kademlia(K::OwnBucketRefreshed),
                "BEP 5, routing table: every bucket is refreshed after 15 minutes",
                "only the bucket of the node's own id is refreshed";
            "K17" "no-second-bootstrap" "holdfast-kademlia" Kademlia(K::NoSecondBootstrap),
                "pubky/mainline 6.0.1: an empty routing table was not refilled",
                "a node with no live contacts does not bootstrap again";
            "K21" "id-not-compared" "holdfast-kademlia" Kademlia(K::IdNotCompared),
                "nethermind PR#12211: an endpoint proof binds address and id",
                "the id in a reply is not checked against the id under which the contact was advertised";
            "K22" "fixed-timeout" "holdfast-kademlia" Kademlia(K::FixedTimeout),
                "common bug: one timeout for all peers",
                "a lookup always uses the maximum timeout instead of measured round-trip times";
            "K23" "amplified" "holdfast-kademlia" Kademlia(K::Amplified),
                "reflection attacks on UDP services",
                "a response may be larger than its query, even for an unverified sender";
            "K3" "last-put-wins" "holdfast-kademlia" Kademlia(K::Store(S::LastPutWins)),
                "webtorrent/bittorrent-dht#156, PR#158",
                "the last put wins, regardless of its sequence number";
            "K4" "cas-at-least" "holdfast-kademlia" Kademlia(K::Store(S::CasAtLeast)),
                "BEP 44, CAS: common comparison bug",
                "a put overwrites any sequence number greater than or equal to its cas";
            "K5" "token-of-any-address" "holdfast-kademlia" Kademlia(K::Store(S::TokenOfAnyAddress)),
                "BEP 5, announce_peer: tokens are bound to the IP address",
                "a token is accepted from any address, not only the one it was issued to";
            "K5b" "old-token-refused" "holdfast-kademlia" Kademlia(K::Store(S::OldTokenRefused)),
                "BEP 5: tokens up to ten minutes old are accepted",
                "tokens become invalid as soon as the secret rotates";
            "K11" "signature-unchecked" "holdfast-kademlia" Kademlia(K::Store(S::SignatureUnchecked)),
                "pubky/mainline 8.0.0: mutable puts were not checked",
                "the signature of a mutable item is not verified";
            "K11b" "salt-left-out" "holdfast-kademlia" Kademlia(K::Store(S::SaltLeftOut)),
                "pubky/mainline 8.0.0: the target was not checked against key and salt",
                "the salt is ignored, so all items of a key share one target";
            "K11c" "value-reencoded" "holdfast-kademlia" Kademlia(K::Store(S::ValueReencoded)),
                "BEP 44, and every library that decodes values before it stores them",
                "a value is stored re-encoded instead of as received";
            "K14" "reply-overlong" "holdfast-kademlia" Kademlia(K::ReplyOverlong),
                "pubky/mainline 6.1.0: too many peers in a reply",
                "replies are not size-limited and can exceed one unfragmented datagram";
            "K15" "depth-unchecked" "holdfast-kademlia" Kademlia(K::Codec(D::DepthUnchecked)),
                "bencode recursion bombs, a common fuzzer finding",
                "the nesting depth of lists and dictionaries is not limited";
            "K15b" "leading-zeros" "holdfast-kademlia" Kademlia(K::Codec(D::LeadingZeros)),
                "BEP 3: no leading zeros, no negative zero",
                "integers with leading zeros and negative zero are accepted";
            "K15c" "length-wraps" "holdfast-kademlia" Kademlia(K::Codec(D::LengthWraps)),
                "common parser bug: length overflow",
                "a string length wraps around when it overflows a machine word";
            "K16" "unverified-counted" "holdfast-kademlia" Kademlia(K::UnverifiedCounted),
                "status-im/nim-eth PR#308: unverified contacts exhaust the limits",
                "nodes that have only sent queries count towards the per-subnet limit";
            "K19" "port-zero" "holdfast-kademlia" Kademlia(K::Codec(D::PortZero)),
                "BEP 5, announce_peer; seen in many trackers and nodes",
                "a peer may be announced at port 0";
            "K20" "secure-id-of-other-bits" "holdfast-kademlia" Kademlia(K::SecureIdOfOtherBits),
                "BEP 42: the address is masked before the checksum",
                "the id checksum is computed over the wrong bits of the address";
            "K3b" "last-item-told" "holdfast-kademlia" Kademlia(K::LastItemTold),
                "webtorrent/bittorrent-dht#156: get returned the last value, not the newest",
                "a get returns the last version of an item to arrive instead of the newest";
            "K11d" "item-unverified" "holdfast-kademlia" Kademlia(K::ItemUnverified),
                "BEP 44: the requester must verify hash, key and signature",
                "an item returned by a node is accepted without verification";
            "K25" "stored-at-one" "holdfast-kademlia" Kademlia(K::StoredAtOne),
                "libp2p/go-libp2p-kad-dht#139: puts that reached few peers",
                "an item is stored only on the closest node";
            "K26" "stored-at-first" "holdfast-kademlia" Kademlia(K::StoredAtFirst),
                "common iterative lookup bug: the first responders are assumed to be the closest",
                "an item is stored on the first nodes to respond, regardless of distance";
            "K27" "refusal-counted" "holdfast-kademlia" Kademlia(K::RefusalCounted),
                "common RPC bug: an error response is counted as success",
                "a node that rejects a put is counted as having stored the item";
            "K24" "implied-port-ignored" "holdfast-kademlia" Kademlia(K::Store(S::ImpliedPortIgnored)),
                "BEP 5, announce_peer: implied_port",
                "a peer behind NAT is stored with the port in its message, or not at all";
        }
        "kademlia" Full {
            "K13" "clock-of-the-wall" "holdfast-peers" Peers(P::ClockOfTheWall),
                "common bug: durations measured with an adjustable clock",
                "timers, timeouts and expiry use the wall clock";
            "K30" "table-unchecked" "holdfast-kademlia" Kademlia(K::TableUnchecked),
                "common persistence bug: any state that parses is trusted",
                "a saved routing table is loaded despite a checksum mismatch";
            "K31" "table-in-place" "holdfast-peers" Peers(P::TableInPlace),
                "Pillai et al., OSDI 2014: atomic replacement by rename",
                "the routing table file is overwritten in place: a power cut loses both versions";
            "K32" "id-forgotten" "holdfast-peers" Peers(P::IdForgotten),
                "BEP 5: the id and the table are kept between invocations of the client",
                "a node generates a new id on restart";
            "K33" "never-renewed" "holdfast-peers" Peers(P::NeverRenewed),
                "BEP 44, section Expiration",
                "items are stored in the DHT once and never republished";
        }
        "discovery" Full {
            "B1" "blob-acknowledged-unsynced" "holdfast-blobs" Blobs(B::AcknowledgedUnsynced),
                "Pillai et al., OSDI 2014: a rename becomes durable before the file's data",
                "a blob is renamed into place and acknowledged before it is fsynced";
            "B2" "blob-hash-unchecked" "holdfast-blobs" Blobs(B::HashUnchecked),
                "BEP 3 and similar: data from untrusted peers is verified chunk by chunk",
                "a blob from a provider is accepted without hash verification";
            "B3" "blob-drafts-left" "holdfast-blobs" Blobs(B::DraftsLeft),
                "common bug: temporary files outlive their writer",
                "partially written blobs stay on disk after the process exits";
            "B4" "blob-drafts-uncounted" "holdfast-blobs" Blobs(B::DraftsUncounted),
                "common quota bug: checked at the start, charged only at the end",
                "in-progress and abandoned uploads do not count towards the quota";
            "B5" "blob-announced-once" "holdfast-node" Node(N::AnnouncedOnce),
                "ipfs/kubo: provider records were not republished",
                "a blob is announced only when it is stored or found at startup";
            "B6" "stored-blobs-not-announced" "holdfast-node" Node(N::StoredNotAnnounced),
                "common bug: in-memory state is lost on restart",
                "a node does not announce its existing blobs at startup";
            "B7" "damaged-blob-announced" "holdfast-node" Node(N::DamagedStaysAnnounced),
                "this project, found by this scenario during its development",
                "a corrupt blob is still announced after it was removed";
            "M1" "list-number-not-raised" "holdfast-node" Node(N::SequenceNotRaised),
                "BEP 44: the sequence number of a mutable item must increase",
                "a changed member list keeps the previous sequence number";
            "M2" "older-list-taken" "holdfast-node" Node(N::OlderListTaken),
                "The Update Framework: rollback attacks",
                "a member list older than one already seen is accepted";
            "M3" "unsigned-list-believed" "holdfast-node" Node(N::UnsignedBelieved),
                "BEP 44: the requester must verify key and signature",
                "a member list is accepted regardless of who signed it";
            "M4" "hints-forgotten" "holdfast-node" Node(N::HintsForgotten),
                "common bug: a lookup result is never passed to its consumer",
                "member addresses from the list are never used to connect";
        }
    }
};
