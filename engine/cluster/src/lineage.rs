//! The lineage of a cluster: its initial members and its last recovery. A starting node requests the other members'
//! lineage. A new node adopts it, because its own configuration lists only the current members. A node with data does
//! not start if a recovery has separated its data from the running cluster.

use crate::{
    config::{Config, group_of},
    data_dir::{self, DataDir, Identity, Lineage, Recovered},
    join_error::JoinError,
    recover::log_position_in,
};
use holdfast_host::{
    Host, TaskHandle,
    race::{First, first},
};
use holdfast_planted::planted;
use holdfast_replica::{
    Met, RecoveryId, SameClusterCheck, Standing, StartError, await_members, mark_unusable, meet,
};
use std::{sync::Arc, time::Duration};
use tokio::sync::{mpsc, watch};

/// Timeout for a member's response to a starting node.
const TIMEOUT: Duration = Duration::from_secs(1);
/// The number of election timeouts that a recovered node waits for connections from members that are still active. A
/// leader reconnects to an unresponsive member at least once every four timeouts.
const RECOVERY_WAIT_TIMEOUTS: u32 = 5;
/// The number of election timeouts that a node waits for connections before it bootstraps a cluster alone. A member
/// without a leader connects less often: it must first detect the leader's absence, and it backs off after each failed
/// attempt.
const BOOTSTRAP_WAIT_TIMEOUTS: u32 = 10;

impl Lineage {
    fn group(&self, config: &Config) -> u64 {
        config.group_of(&self.initial_members) ^ self.recovery.0
    }
}

/// The lineage with which a node starts, and the state of the other members.
#[derive(Debug)]
pub struct Start {
    /// The node's lineage.
    pub(crate) lineage: Lineage,
    /// Whether the node has contacted members of the same lineage that have been active for a while.
    pub is_settled: bool,
    /// Whether the lineage came from other members, meaning that the cluster was bootstrapped without this node or
    /// before it lost its data.
    pub has_begun: bool,
}

/// Another member's response.
#[derive(Clone, Debug)]
struct PeerResponse {
    peer: u64,
    lineage: Lineage,
    info: Met,
}

impl PeerResponse {
    fn is_active_in(&self, lineage: &Lineage) -> bool {
        self.lineage == *lineage && self.info.has_leader && self.info.is_settled
    }
}

/// Returns the lineage with which this node starts. A directory with data keeps its own. A directory without data
/// adopts the members' lineage or, if no member responds, uses the configured members as the initial members.
///
/// # Errors
/// If a recovery has separated the directory's data from the running cluster.
pub(crate) async fn lineage(host: &Host, config: &Config) -> Result<Start, JoinError> {
    let configured = Lineage {
        initial_members: config.members().into_keys().collect(),
        recovery: RecoveryId::default(),
    };
    let start = |lineage| Start {
        lineage,
        is_settled: false,
        has_begun: false,
    };
    let data_dir = config.node.data.clone();
    let known = host
        .blocking(move |disk| Identity::find(disk, &data_dir))
        .await;
    let identity = match known {
        Ok(None) => {
            wait_before_bootstrap(host, config, &configured).await?;
            let responses = query_peers(host, config, None).await;
            let has_begun = responses.iter().any(|response| {
                response.lineage != configured
                    || response.info.has_leader
                    || response.info.last.1 > 0
            });
            return Ok(Start {
                has_begun,
                ..start(joined(configured, &responses))
            });
        }
        Ok(Some(identity)) if identity.cluster_number() == config.cluster.identity() => identity,
        // Problems with the directory are reported when it is opened.
        _ => return Ok(start(configured)),
    };
    let local = identity.lineage();
    match identity.recovery_state() {
        Recovered::Accepted => {}
        // A recovered node contacts the other members in `confirm`.
        Recovered::New => return Ok(start(local)),
        Recovered::Rejected => return Err(JoinError::RecoveryRejected),
    }
    let mut responses = query_peers(host, config, Some(&local)).await;
    reject_other_data_id(&identity, &responses)?;
    if let Some(lineage) = adopt_lineage(host, config, identity, &responses).await? {
        return Ok(Start {
            has_begun: true,
            ..start(lineage)
        });
    }
    reject_separate_bootstrap(&local, config.node.id, &responses)?;
    if config.members().len() > 2 {
        // A single node is not a quorum that continued without this node: it lost its disk and bootstrapped a new
        // cluster.
        responses.retain(|a| !(a.info.is_alone && a.lineage.recovery.is_before(local.recovery)));
    }
    let checked = check(&local, None, &responses);
    if let Err(error @ JoinError::LeftBehind { .. }) = &checked {
        // Persist the rejection. Otherwise, once the recovered members are unreachable, this node could form a quorum
        // with other stale nodes.
        let directory = data_dir::replica_of(&config.node.data);
        let reason = error.to_string();
        let marked = host
            .blocking(move |disk| mark_unusable(disk, &directory, &reason))
            .await;
        if let Err(error) = marked {
            tracing::error!(%error, "cannot mark the data as rejected");
        }
    }
    checked.map(|is_settled| Start {
        lineage: local,
        is_settled,
        has_begun: false,
    })
}

/// Returns a predicate that checks whether a group belongs to this node's cluster.
pub fn same_cluster_check(config: &Config) -> SameClusterCheck {
    let cluster = config.cluster.identity();
    Arc::new(move |info| group_of(cluster, &info.initial_members) ^ info.recovery.0 == info.group)
}

/// Rejects a start if active members have a different data ID.
fn reject_other_data_id(local: &Identity, responses: &[PeerResponse]) -> Result<(), JoinError> {
    let is_foreign = |response: &&PeerResponse| {
        let data_ids = (local.data_id(), response.info.data_id);
        response.info.has_leader && data_ids.0 != 0 && data_ids.1 != 0 && data_ids.0 != data_ids.1
    };
    let others: Vec<u64> = responses
        .iter()
        .filter(is_foreign)
        .map(|a| a.peer)
        .collect();
    if others.is_empty() {
        Ok(())
    } else {
        Err(JoinError::OtherData { others })
    }
}

/// Rejects a start with the data of a single-member cluster if the peers are active in another cluster, because this
/// node would continue alone.
fn reject_separate_bootstrap(
    local: &Lineage,
    node: u64,
    responses: &[PeerResponse],
) -> Result<(), JoinError> {
    let is_other = |response: &&PeerResponse| {
        local.initial_members == [node]
            && response.lineage.initial_members != local.initial_members
            && response.info.has_leader
    };
    let others: Vec<u64> = responses.iter().filter(is_other).map(|a| a.peer).collect();
    if others.is_empty() {
        Ok(())
    } else {
        Err(JoinError::BeganAnew { others })
    }
}

/// Writes the data ID to the directory's identity file as soon as the replica knows it. The task ends then, or when the
/// replica stops.
pub fn persist_data_id(
    host: &Host,
    data_dir: &DataDir,
    mut status: watch::Receiver<Standing>,
) -> TaskHandle {
    let path = data_dir.path().to_owned();
    let identity = data_dir.identity().clone();
    let inner = host.clone();
    host.spawn("birth", async move {
        let known = status.wait_for(|status| status.data_id != 0).await;
        let Ok(data_id) = known.map(|status| status.data_id) else {
            return;
        };
        if data_id != identity.data_id() {
            let written = inner.blocking(move |disk| {
                Identity::update(disk, &path, |stored| stored.with_data_id(data_id))
            });
            if let Err(error) = written.await {
                tracing::warn!(%error, "cannot write the data ID to the identity file");
            }
        }
    })
}

/// Assigns the cluster's lineage to a directory without data, if the cluster was bootstrapped without this node.
/// Returns `None` if the directory has data or no member has a different lineage.
async fn adopt_lineage(
    host: &Host,
    config: &Config,
    identity: Identity,
    responses: &[PeerResponse],
) -> Result<Option<Lineage>, JoinError> {
    let local = identity.lineage();
    let has_data = |response: &PeerResponse| response.info.has_leader || response.info.last.1 > 0;
    if responses
        .iter()
        .any(|response| response.lineage == local && has_data(response))
    {
        return Ok(None);
    }
    let theirs = responses.iter().filter(|response| {
        if response.lineage.initial_members == local.initial_members {
            local.recovery.is_before(response.lineage.recovery)
        } else {
            response.info.has_leader
        }
    });
    let theirs = theirs.map(|response| &response.lineage);
    let Some(newest) = theirs.max_by_key(|lineage| lineage.recovery.0).cloned() else {
        return Ok(None);
    };
    let path = config.node.data.clone();
    let lineage = newest.clone();
    let is_taken = host.blocking(move |disk| {
        let mut data_dir = DataDir::open(disk, &path, &identity)?;
        let is_empty = log_position_in(disk, &data_dir).is_ok_and(|reach| reach.last_index == 0);
        let result = if is_empty {
            data_dir.join(disk, lineage)
        } else {
            Ok(())
        };
        data_dir.close(disk);
        result.map(|()| is_empty)
    });
    Ok(is_taken.await?.then_some(newest))
}

/// Decides whether a newly recovered node may participate. It waits for members that are still active, which would show
/// that the recovery was a mistake. The decision is persisted in the directory.
///
/// # Errors
/// If other members are still active or were also recovered.
#[expect(
    clippy::result_large_err,
    reason = "both variants return the directory"
)]
pub(crate) async fn confirm(
    host: &Host,
    config: &Config,
    data_dir: DataDir,
) -> Result<DataDir, (DataDir, JoinError)> {
    if data_dir.identity().recovery_state() != Recovered::New {
        return Ok(data_dir);
    }
    let inspected = host.blocking(move |disk| {
        let last = log_position_in(disk, &data_dir).map_or((0, 0), |reach| reach.written);
        (data_dir, last)
    });
    let (mut data_dir, last) = inspected.await;
    let verdict = if planted!("recovery-unconfirmed") {
        Ok(())
    } else {
        wait(host, config, &data_dir.identity().lineage(), last).await
    };
    let recovered = match &verdict {
        Ok(()) => Recovered::Accepted,
        Err(JoinError::Replica(_)) => Recovered::New,
        Err(_) => Recovered::Rejected,
    };
    let decided = host.blocking(move |disk| {
        let identity = data_dir.identity().clone().recovered(recovered);
        let saved = data_dir.set_identity(disk, identity);
        (data_dir, saved)
    });
    match (decided.await, verdict) {
        ((data_dir, Ok(())), Ok(())) => Ok(data_dir),
        ((data_dir, _), Err(error)) => Err((data_dir, error)),
        ((data_dir, Err(error)), Ok(())) => Err((data_dir, error.into())),
    }
}

/// Waits before a node without data and without configured peers bootstraps a cluster alone. If it lost its disk, the
/// other members connect to it during the wait. There is no wait if no other machine can reach the node. Nothing is
/// written beforehand, so that a later start with a member list begins from scratch.
///
/// # Errors
/// If a member of another cluster connects.
async fn wait_before_bootstrap(
    host: &Host,
    config: &Config,
    configured: &Lineage,
) -> Result<(), JoinError> {
    let id = config.node.id;
    let address = config.node.peer_listen;
    let is_known = address.port() != 0 && !address.ip().is_loopback();
    if !config.cluster.peers.is_empty() || !is_known || planted!("begun-at-once") {
        return Ok(());
    }
    let timeout = config.raft.election_timeout * BOOTSTRAP_WAIT_TIMEOUTS;
    tracing::info!(
        ?timeout,
        "no --peer given: this node will bootstrap its own cluster unless members of an existing one contact it now"
    );
    let local = Met {
        group: configured.group(config),
        initial_members: configured.initial_members.clone(),
        ..Met::default()
    };
    match await_members(host, address, id, &local, timeout).await {
        Ok(None) => Ok(()),
        Ok(Some(by)) => Err(JoinError::Called { by }),
        Err(error) => Err(StartError::Listen { address, error }.into()),
    }
}

/// Waits for members that are still active, and for members with data newer than `last`, the term and index of the last
/// entry.
async fn wait(
    host: &Host,
    config: &Config,
    local: &Lineage,
    last: (u64, u64),
) -> Result<(), JoinError> {
    let check_peers = async || {
        check(
            local,
            Some(last),
            &query_peers(host, config, Some(local)).await,
        )
    };
    check_peers().await?;
    let timeout = config.raft.election_timeout * RECOVERY_WAIT_TIMEOUTS;
    let address = config.node.peer_listen;
    tracing::info!(
        ?timeout,
        "this node was recovered: checking for members that are still active before it participates"
    );
    let handshake = Met {
        group: local.group(config),
        initial_members: local.initial_members.clone(),
        recovery: local.recovery,
        last,
        ..Met::default()
    };
    let called = await_members(host, address, config.node.id, &handshake, timeout);
    // Two recovered nodes that start together can detect each other only while both are waiting.
    let rejected = async {
        loop {
            host.sleep(config.raft.election_timeout).await;
            if let Err(error) = check_peers().await {
                return error;
            }
        }
    };
    let called = match first(called, rejected).await {
        First::One(called) => called.map_err(|error| StartError::Listen { address, error })?,
        First::Other(error) => return Err(error),
    };
    if let Some(member) = called {
        let others = vec![member];
        return Err(JoinError::StillThere { others });
    }
    // Other nodes may have been recovered and started in the meantime.
    check_peers().await.map(|_| ())
}

/// Requests the lineage of all other members and returns the responses that arrive in time. Stops early if a response
/// shows that members with this node's lineage are active.
async fn query_peers(host: &Host, config: &Config, local: Option<&Lineage>) -> Vec<PeerResponse> {
    let timeout = TIMEOUT.min(config.raft.election_timeout);
    let id = config.node.id;
    let (send, mut responses) = mpsc::channel(1);
    for (peer, address) in config.members() {
        if peer == id {
            continue;
        }
        let host = host.clone();
        let send = send.clone();
        host.clone().spawn("lineage", async move {
            let call = meet(&host, id, peer, &address);
            // Skip members that are unreachable or whose version does not report a lineage.
            if let Ok(Ok(info)) = host.timeout(timeout, call).await {
                let _ = send.send((peer, info)).await;
            }
        });
    }
    drop(send);
    let mut known = Vec::new();
    while let Some((peer, info)) = responses.recv().await {
        let lineage = Lineage {
            initial_members: info.initial_members.clone(),
            recovery: info.recovery,
        };
        // The peer belongs to another cluster.
        if lineage.group(config) != info.group {
            continue;
        }
        known.push(PeerResponse {
            peer,
            lineage,
            info,
        });
        let last = known.last().expect("a response was just pushed");
        if local.is_some_and(|local| last.is_active_in(local)) {
            break;
        }
    }
    known.sort_unstable_by_key(|response| response.peer);
    known
}

/// Returns the most frequent lineage among the responses. In a tie, one with a recovery wins.
fn joined(configured: Lineage, responses: &[PeerResponse]) -> Lineage {
    let weight = |lineage: &Lineage| {
        let same = responses
            .iter()
            .filter(|response| response.lineage == *lineage);
        (same.count(), !lineage.recovery.is_none())
    };
    let reported = responses.iter().map(|response| &response.lineage);
    match reported.max_by_key(|lineage| weight(lineage)) {
        Some(lineage) if *lineage != configured => {
            let initial_members = &lineage.initial_members;
            tracing::info!(
                ?initial_members,
                "joining the cluster bootstrapped by these nodes"
            );
            lineage.clone()
        }
        _ => configured,
    }
}

/// Decides from the other members' responses whether a node with data may start. For a newly recovered node,
/// `recovered` is the term and index of its last entry. Returns whether members with the same lineage have been active
/// for a while.
///
/// # Errors
/// If other members have a newer or a separate recovery, are active with data from before this node's recovery, or have
/// newer data than a newly recovered node.
fn check(
    local: &Lineage,
    recovered: Option<(u64, u64)>,
    responses: &[PeerResponse],
) -> Result<bool, JoinError> {
    let is_new = recovered.is_some();
    if responses
        .iter()
        .any(|response| response.is_active_in(local))
    {
        return Ok(true);
    }
    let others = |is_so: &dyn Fn(&PeerResponse) -> bool| -> Vec<u64> {
        let related = responses.iter().filter(|response| {
            response.lineage.initial_members == local.initial_members
                && response.lineage.recovery != local.recovery
        });
        related
            .filter(|response| is_so(response))
            .map(|a| a.peer)
            .collect()
    };
    // Ignore a node that is still waiting, because its own recovery may yet be rejected.
    let ahead = others(&|response| {
        !response.info.is_waiting && local.recovery.is_before(response.lineage.recovery)
    });
    if !ahead.is_empty() {
        return Err(JoinError::LeftBehind { others: ahead });
    }
    if responses.iter().any(|response| response.lineage == *local) {
        return Ok(false);
    }
    let is_older = |response: &PeerResponse| response.lineage.recovery.is_before(local.recovery);
    let conflicting_peers = others(&|response| {
        // Of two waiting nodes, the one with the newer data proceeds.
        let age = (response.info.last, response.lineage.recovery.0);
        let yields =
            response.info.is_waiting && Some(age) < recovered.map(|last| (last, local.recovery.0));
        !is_older(response) && (response.info.has_leader || is_new && !yields)
    });
    if !conflicting_peers.is_empty() {
        return Err(JoinError::RecoveredToo {
            others: conflicting_peers,
        });
    }
    let working = others(&|response| {
        is_older(response) && response.info.has_leader && (is_new || response.info.is_settled)
    });
    if !working.is_empty() {
        return Err(JoinError::StillThere { others: working });
    }
    let newer = others(&|response| is_older(response) && Some(response.info.last) > recovered);
    if is_new && !newer.is_empty() {
        Err(JoinError::NewerData { others: newer })
    } else {
        Ok(false)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::assert_matches;

    fn lineage(initial_members: &[u64], recovery: u64) -> Lineage {
        Lineage {
            initial_members: initial_members.to_vec(),
            recovery: RecoveryId(recovery << 48),
        }
    }

    /// Builds a response. `state` is `[has_leader, is_settled, is_waiting]`.
    fn peer_response(peer: u64, lineage: &Lineage, state: [bool; 3]) -> PeerResponse {
        let [has_leader, is_settled, is_waiting] = state;
        let info = Met {
            has_leader,
            is_settled,
            is_waiting,
            ..Met::default()
        };
        PeerResponse {
            peer,
            lineage: lineage.clone(),
            info,
        }
    }

    const NOTHING: [bool; 3] = [false; 3];
    const LED: [bool; 3] = [true, false, false];
    const WORKING: [bool; 3] = [true, true, false];
    const WAITS: [bool; 3] = [false, false, true];

    #[test]
    fn new_node_adopts_the_majority_lineage() {
        let configured = lineage(&[3, 4], 0);
        let old = lineage(&[1, 2, 3], 0);
        let new = lineage(&[1, 2, 3], 1);
        let joined = |responses: &[&Lineage]| {
            let responses = responses
                .iter()
                .map(|lineage| peer_response(1, lineage, WORKING));
            joined(configured.clone(), &responses.collect::<Vec<_>>())
        };
        assert_eq!(joined(&[]), configured);
        assert_eq!(joined(&[&old]), old);
        assert_eq!(joined(&[&new, &old]), new);
        assert_eq!(joined(&[&old, &new]), new);
        assert_eq!(joined(&[&old, &new, &old]), old);
    }

    #[test]
    fn recovery_permanently_separates_old_and_new_lineages() {
        let old = lineage(&[1, 2, 3], 0);
        let new = lineage(&[1, 2, 3], 1);
        let strange = lineage(&[1], 1);
        assert!(check(&old, None, &[]).is_ok());
        let other = [peer_response(1, &strange, WORKING)];
        assert!(check(&old, None, &other).is_ok(), "told later");
        let responses = [peer_response(1, &old, LED), peer_response(2, &new, LED)];
        let rejected = check(&old, None, &responses);
        assert_matches!(rejected, Err(JoinError::LeftBehind { others }) if others == [2]);
        assert!(check(&old, None, &[peer_response(2, &new, WAITS)]).is_ok());
        assert!(check(&new, None, &[peer_response(1, &old, LED)]).is_ok());
        let rejected = check(
            &new,
            None,
            &[
                peer_response(1, &old, NOTHING),
                peer_response(2, &old, WORKING),
            ],
        );
        assert_matches!(rejected, Err(JoinError::StillThere { others }) if others == [2]);
        let with_another = [
            peer_response(1, &new, NOTHING),
            peer_response(2, &old, WORKING),
        ];
        assert!(check(&new, None, &with_another).is_ok());
    }

    #[test]
    fn working_cluster_takes_precedence_over_a_recovered_node() {
        let old = lineage(&[1, 2, 3], 0);
        let new = lineage(&[1, 2, 3], 1);
        let responses = [
            peer_response(1, &new, WORKING),
            peer_response(2, &old, WORKING),
        ];
        assert!(check(&old, None, &responses).expect("it starts"));
        let rejected = check(&new, Some((1, 9)), &[peer_response(2, &old, LED)]);
        assert_matches!(rejected, Err(JoinError::StillThere { others }) if others == [2]);
    }

    #[test]
    fn only_one_of_two_independently_recovered_nodes_starts() {
        let [low, high] = [1, 2].map(|random| Lineage {
            initial_members: vec![1, 2],
            recovery: RecoveryId(1 << 48 | random),
        });
        let peers = |lineage, state, last| {
            let mut response = peer_response(2, lineage, state);
            response.info.last = last;
            [response]
        };
        for state in [WAITS, LED] {
            let rejected = check(&low, Some((1, 9)), &peers(&high, state, (1, 9)));
            assert_matches!(rejected, Err(JoinError::RecoveredToo { others }) if others == [2]);
        }
        assert!(check(&high, Some((1, 9)), &peers(&low, WAITS, (1, 9))).is_ok());
        let newer = peers(&low, WAITS, (1, 10));
        assert!(check(&high, Some((1, 9)), &newer).is_err(), "newer data");
        assert!(check(&high, Some((1, 9)), &[peer_response(1, &low, LED)]).is_err());
    }

    #[test]
    fn recovered_node_does_not_start_if_a_peer_has_newer_data() {
        let old = lineage(&[1, 2, 3], 0);
        let new = lineage(&[1, 2, 3], 1);
        let mut response = peer_response(2, &old, NOTHING);
        response.info.last = (2, 24);
        let rejected = check(&new, Some((2, 4)), std::slice::from_ref(&response));
        assert_matches!(rejected, Err(JoinError::NewerData { others }) if others == [2]);
        assert!(check(&new, Some((2, 24)), std::slice::from_ref(&response)).is_ok());
        assert!(
            check(&new, None, &[response]).is_ok(),
            "it was decided before"
        );
    }
}
