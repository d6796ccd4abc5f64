//! A group of bare replicas that reach each other over the loopback interface.

use super::{
    journal::Journal,
    member::{ELECTION_TIMEOUT, Member, address, cannot_start, config, empty_disk},
};
use crate::drills::{DrillContext, violation};
use holdfast_harness::expect::Checked;
use holdfast_kv::Kv;
use holdfast_replica::{
    Extras, GroupConfig, ReplicaConfig, ReplicaHandle, StartError, StateMachine,
};
use std::{future::ready, net::SocketAddr, time::Duration};

/// The time within which anything that needs no election has happened.
pub(super) const SETTLE_TIME: Duration = Duration::from_millis(50);

/// A group of three. The member at index `n` has the id `n + 1`.
pub(super) struct TestCluster<'a> {
    pub drills: &'a DrillContext<'a>,
    pub members: Vec<Member>,
    pub replicas: Vec<ReplicaHandle<Kv>>,
}

impl<'a> TestCluster<'a> {
    /// Bootstraps the group. Also returns the indexes of the leader and of the followers.
    pub async fn start(drills: &'a DrillContext<'a>) -> Checked<(TestCluster<'a>, [usize; 3])> {
        let mut bench = TestCluster {
            drills,
            members: Vec::new(),
            replicas: Vec::new(),
        };
        for id in 1..=3 {
            let member = Member::new(drills.host, empty_disk());
            bench.replicas.push(
                member
                    .start(config(id, 3), Kv::new())
                    .await
                    .map_err(cannot_start)?,
            );
            bench.members.push(member);
        }

        let has_history_id = |replica: &ReplicaHandle<Kv>| replica.disk().history_id().is_some();
        bench
            .until("a bootstrap", || bench.replicas.iter().all(has_history_id))
            .await?;
        drills.host.sleep(2 * ELECTION_TIMEOUT).await;
        let leader = (0..3).find(|index| bench.leads(*index));
        let leader = leader.ok_or_else(|| violation("a new group has lost its leader".into()))?;
        Ok((bench, [leader, (leader + 1) % 3, (leader + 2) % 3]))
    }

    /// Kills a member and starts it with the same disk, listening at `listen`.
    pub async fn restart(&mut self, index: usize, listen: SocketAddr) -> Result<(), StartError> {
        let id = index as u64 + 1;
        let disk = self.members[index].disk().inner.clone();
        self.members[index] = Member::new(self.drills.host, disk);
        let config = ReplicaConfig {
            listen,
            ..config(id, 3)
        };
        self.replicas[index] = self.members[index].start(config, Kv::new()).await?;
        Ok(())
    }

    pub async fn restart_in_place(&mut self, index: usize) -> Checked {
        self.restart(index, address(index as u64 + 1))
            .await
            .map_err(cannot_start)
    }

    pub fn leads(&self, index: usize) -> bool {
        self.replicas[index].disk().standing().borrow().leads
    }

    pub fn failure(&self, index: usize) -> Option<String> {
        self.replicas[index].failed().borrow().clone()
    }

    /// Waits for a condition, with enough time for many elections.
    pub async fn until(&self, goal: &str, holds: impl Fn() -> bool) -> Checked {
        let attempt = || ready(holds().then_some(()).ok_or_else(|| "timed out".to_owned()));
        self.drills
            .within(20 * ELECTION_TIMEOUT, goal, attempt)
            .await
    }

    /// Replicates commands for the journals, and gives all members time to apply them.
    pub async fn write(&self, index: usize, commands: u64) -> Checked {
        for command in 0..commands {
            let written = self.replicas[index]
                .disk()
                .propose(vec![command as u8; 40].into())
                .await;
            written.map_err(|error| violation(format!("a write failed: {error}")))?;
        }
        self.drills.host.sleep(ELECTION_TIMEOUT / 2).await;
        Ok(())
    }
}

/// Starts the group `files` next to the first group of member `id`.
pub(super) async fn start_group<S: StateMachine>(
    first: &ReplicaHandle<S>,
    id: u64,
    journal: Journal,
) -> Result<ReplicaHandle<()>, StartError> {
    let group = GroupConfig {
        name: "files".into(),
        directory: "/files".into(),
        segment_bytes: 1 << 10,
        snapshot_chunk_bytes: 1 << 10,
        settings: config(id, 3).settings,
        rest_after: ELECTION_TIMEOUT,
    };
    let extras = Extras {
        disk_machine: Some(Box::new(journal)),
        ..Extras::default()
    };
    Box::pin(first.start_group(group, (), extras)).await
}
