//! A group of bare replicas that reach each other over the loopback interface.

use crate::groups::member::{ELECTION_TIMEOUT, Member, address, config, empty_disk};
use holdfast_host::Host;
use holdfast_kv_core::Kv;
use holdfast_replica::{ReplicaConfig, ReplicaHandle, StartError};
use std::{net::SocketAddr, time::Duration};

/// The time within which anything that needs no election has happened.
pub(crate) const SETTLE_TIME: Duration = Duration::from_millis(50);

/// A group of three. The member at index `n` has the id `n + 1`.
pub(crate) struct Cluster {
    pub host: Host,
    pub members: Vec<Member>,
    pub replicas: Vec<ReplicaHandle<Kv>>,
}

impl Cluster {
    /// Bootstraps the group. Also returns the indexes of the leader and of the followers.
    pub async fn start(host: &Host) -> (Cluster, [usize; 3]) {
        let mut cluster = Cluster {
            host: host.clone(),
            members: Vec::new(),
            replicas: Vec::new(),
        };
        for id in 1..=3 {
            let member = Member::new(host, empty_disk());
            let replica = member.start(config(id, 3)).await;
            cluster.replicas.push(replica.expect("it starts"));
            cluster.members.push(member);
        }

        let has_history_id = |replica: &ReplicaHandle<Kv>| replica.disk().history_id().is_some();
        let is_bootstrapped = || cluster.replicas.iter().all(has_history_id);
        cluster.until("a bootstrap", is_bootstrapped).await;
        host.sleep(2 * ELECTION_TIMEOUT).await;
        let leader = (0..3).find(|index| cluster.leads(*index));
        let leader = leader.expect("a new group keeps its leader");
        (cluster, [leader, (leader + 1) % 3, (leader + 2) % 3])
    }

    /// Kills a member and starts it with the same disk, listening at `listen`.
    pub async fn restart_at(&mut self, index: usize, listen: SocketAddr) -> Result<(), StartError> {
        let disk = self.members[index].disk().inner.clone();
        self.members[index] = Member::new(&self.host, disk);
        let config = ReplicaConfig {
            listen,
            ..config(index as u64 + 1, 3)
        };
        self.replicas[index] = self.members[index].start(config).await?;
        Ok(())
    }

    pub async fn restart(&mut self, index: usize) {
        let started = self.restart_at(index, address(index as u64 + 1)).await;
        started.expect("it starts");
    }

    pub fn leads(&self, index: usize) -> bool {
        self.replicas[index].disk().standing().borrow().leads
    }

    pub fn failure(&self, index: usize) -> Option<String> {
        self.replicas[index].failed().borrow().clone()
    }

    pub fn has_file(&self, index: usize, suffix: &str) -> bool {
        let files = self.members[index].disk().inner.files();
        files.iter().any(|(path, _)| path.ends_with(suffix))
    }

    /// Waits for a condition, with enough time for many elections. It polls more often than a snapshot transfer takes.
    pub async fn until(&self, goal: &str, holds: impl Fn() -> bool) {
        let deadline = self.host.now().saturating_add(20 * ELECTION_TIMEOUT);
        while !holds() {
            assert!(self.host.now() < deadline, "expected {goal}");
            self.host.sleep(Duration::from_millis(1)).await;
        }
    }

    /// Replicates commands for the journals, and gives all members time to apply them.
    pub async fn write(&self, index: usize, commands: u64) {
        let disk = self.replicas[index].disk();
        for command in 0..commands {
            let written = disk.propose(vec![command as u8; 40].into()).await;
            written.expect("a majority is running");
        }
        self.host.sleep(ELECTION_TIMEOUT / 2).await;
    }

    /// Waits until a follower has the leader's commands, and the leader has removed the copy that it made for it.
    pub async fn catch_up(&self, leader: usize, follower: usize) {
        let commands = |index: usize| self.members[index].journal.lock().commands.clone();
        let is_current = || commands(follower) == commands(leader);
        self.until("a follower to catch up", is_current).await;
        let is_removed = || !self.has_file(leader, ".copy");
        self.until("the leader to remove its copy", is_removed)
            .await;
    }
}
