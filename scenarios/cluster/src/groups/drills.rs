//! Drills on the healthy cluster after the faults: one operation at a time, on an ideal network.
//!
//! Under faults, a check must allow for any delay and any number of elections. Here the outcome is known exactly, so a drill
//! detects a leadership transfer that degrades to an election, or a connection that keeps being reopened.

use super::{ATTEMPT, Handles, MAIN, Overrides, SETTLING};
use holdfast_harness::{
    cluster::name,
    expect::{Checked, expect_equal},
};
use holdfast_host::Host;
use holdfast_kv_core::{Kv, KvCommand, Put};
use holdfast_raft::Role;
use holdfast_replica::{Consistency, ReplicaHandle, RequestError, Status};
use holdfast_sim::{
    check::Violation,
    draw::{Domain, SeededRng},
    full::World,
    plan::Action,
};
use std::time::Duration;

const PROPERTY: &str = "drill";
/// The [`Domain::Workload`] entity of the drills' RNG stream.
const ENTITY: u64 = (1 << 37) + 1;
const LINK_DELAY_NS: u64 = 500_000;
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// The time within which a node whose log grows announces a new epoch.
const EPOCH_TIME: Duration = Duration::from_secs(13);
/// The key that drills write.
pub(super) const KEY: &str = "drill";

pub(super) struct DrillContext<'a> {
    pub world: &'a World,
    pub host: &'a Host,
    pub handles: &'a Handles,
    pub election_timeout: Duration,
}

/// A group whose members have all applied the same entries.
pub(super) struct Settled {
    pub leader: u32,
    statuses: Vec<Status>,
}

impl DrillContext<'_> {
    pub async fn run(&self) -> Checked {
        let plan = self.world.plan();
        let mut rng = SeededRng::new(plan.seed, Domain::Workload, ENTITY);
        self.settle(MAIN).await?;
        self.await_epochs().await?;
        if plan.nodes < 3 {
            return Ok(());
        }

        for node in 0..plan.nodes {
            self.world.links(|links| links.steady(node, LINK_DELAY_NS));
        }
        if self.is_fast() {
            self.stay_idle().await?;
            self.pause_proposals(&mut rng).await?;
            self.add_missing_member().await?;
        }
        // With more nodes, a vote also needs a connection between followers, which a power cut may have broken unnoticed.
        if self.is_fast() && plan.nodes == 3 {
            self.transfer_leadership(&mut rng).await?;
            self.stall_leader(&mut rng).await?;
            self.shut_down_leader(&mut rng).await?;
        }
        if self.is_fast() {
            self.miss_writes(&mut rng).await?;
        }
        if rng.chance(0.4) {
            self.roll_back(rng.range(0, plan.nodes.into()) as u32)
                .await?;
        }
        Ok(())
    }

    /// Returns whether a few disk writes take much less than an election timeout.
    fn is_fast(&self) -> bool {
        let disk = &self.world.plan().disk;
        let write =
            Duration::from_nanos(4 * disk.write_ns + disk.sync_min_ns + 5 * disk.sync_tail_ns);
        let mut events = self.world.events().into_iter();
        write < self.election_timeout / 30
            && !events.any(|event| matches!(event.action, Action::SlowNode { .. }))
    }

    /// Repeats `attempt` until it succeeds, which it must within `timeout`.
    pub async fn within<T, F: Future<Output = Result<T, String>>>(
        &self,
        timeout: Duration,
        goal: &str,
        attempt: impl Fn() -> F,
    ) -> Checked<T> {
        let deadline = self.world.now() + timeout;
        loop {
            match attempt().await {
                Ok(value) => return Ok(value),
                Err(problem) if self.world.now() >= deadline => {
                    return Err(violation(format!(
                        "expected {goal} within {timeout:?}: {problem}"
                    )));
                }
                Err(_) => self.host.sleep(POLL_INTERVAL.max(timeout / 200)).await,
            }
        }
    }

    pub fn replica(&self, node: u32, group: usize) -> Result<ReplicaHandle<Kv>, String> {
        let replica = self.handles.of(self.world, node, group);
        replica.ok_or_else(|| format!("{} is not running", name(node)))
    }

    pub async fn status(&self, node: u32, group: usize) -> Result<Status, String> {
        let status = self.replica(node, group)?.status().await;
        status.map_err(|error| format!("{}: {error}", name(node)))
    }

    /// Writes a key through a node, and returns its log index.
    pub async fn put(&self, node: u32, group: usize) -> Result<u64, String> {
        let replica = self.replica(node, group)?;
        match self
            .host
            .timeout(ATTEMPT, replica.propose(None, put()))
            .await
        {
            Ok(Ok((index, _))) => Ok(index),
            result => Err(format!("{}: {result:?}", name(node))),
        }
    }

    /// Wakes a group with a write, and waits until all members have applied it under one leader.
    pub async fn settle(&self, group: usize) -> Checked<Settled> {
        let index = (self.within(SETTLING, "a write", || self.put(0, group))).await?;
        let settled = || async {
            let mut statuses = Vec::new();
            for node in 0..self.world.plan().nodes {
                statuses.push(self.status(node, group).await?);
            }
            let leader = statuses.iter().find(|status| status.role == Role::Leader);
            let leader = leader.ok_or("no leader")?;
            let is_current = |status: &Status| {
                (status.leader, status.applied) == (Some(leader.id), leader.last_index)
            };
            let mut followers = leader.members.iter().filter_map(|member| member.matched);
            if leader.applied < index
                || !statuses.iter().all(is_current)
                || followers.any(|matched| matched < leader.last_index)
            {
                return Err(format!("not all members have entry {}", leader.last_index));
            }
            let leader = leader.id as u32 - 1;
            Ok(Settled { leader, statuses })
        };
        self.within(SETTLING, "all members to catch up", settled)
            .await
    }

    /// Checks that the leadership passes to one of `successors` in a single term, sooner than by an election.
    async fn expect_handover(&self, group: usize, before: &Settled, successors: &[u32]) -> Checked {
        let elected = || async {
            for node in successors {
                let status = self.status(*node, group).await?;
                if status.role == Role::Leader {
                    return Ok(status);
                }
            }
            Err(format!("none of the nodes {successors:?} leads"))
        };
        let timeout = self.election_timeout / 2;
        let after = self
            .within(timeout, "a leadership transfer", elected)
            .await?;

        let before = &before.statuses[after.id as usize - 1];
        let changes = |status: &Status| status.counters.get("leader_changes").copied().unwrap_or(0);
        expect(
            "the term and the count of leader changes after a transfer",
            (before.term + 1, changes(before) + 1),
            (after.term, changes(&after)),
        )
    }

    pub fn others(&self, node: u32) -> Vec<u32> {
        Vec::from_iter((0..self.world.plan().nodes).filter(|other| *other != node))
    }

    /// Members exchange their epochs, without which a rollback would go unnoticed.
    async fn await_epochs(&self) -> Checked {
        let nodes = self.world.plan().nodes;
        let are_exchanged = || async {
            for node in 0..nodes {
                let informed = self.replica(node, MAIN)?.peers_with_epoch();
                if informed != nodes as usize - 1 {
                    return Err(format!("{informed} peers have that of {}", name(node)));
                }
            }
            Ok(())
        };
        let goal = "all members to have each other's epochs";
        self.within(SETTLING, goal, are_exchanged).await
    }

    /// A group keeps its leader and its connections, and counts its work.
    async fn stay_idle(&self) -> Checked {
        // A connection that a fault has broken is replaced within two timeouts.
        self.settle(MAIN).await?;
        self.host.sleep(3 * self.election_timeout).await;
        let before = self.settle(MAIN).await?;
        let leader = self.replica(before.leader, MAIN).map_err(violation)?;
        // Each outgoing connection has one such task.
        let connections = || self.world.tasks_started(before.leader, "replica-acks");
        let opened = connections();
        let (sent, received) = leader.peer_bytes();

        // Its disk is healthy, so this must do nothing.
        leader.give_way();
        self.host.sleep(3 * self.election_timeout).await;
        let after = self.settle(MAIN).await?;
        expect(
            "the number of the leader's connections",
            opened,
            connections(),
        )?;
        let (sent_after, received_after) = leader.peer_bytes();
        expect(
            "traffic to be counted",
            (true, true),
            (sent_after > sent, received_after > received),
        )?;

        for (before, after) in before.statuses.iter().zip(&after.statuses) {
            expect("the term of a healthy group", before.term, after.term)?;
            expect("the number of pending requests", 0, after.pending)?;
            let before = before.storage;
            let after = after.storage;
            let is_counted = after.syncs > before.syncs
                && after.commands - before.commands >= after.syncs - before.syncs
                && after.sync_time > before.sync_time
                && after.slowest_sync * after.syncs as u32 >= after.sync_time;
            if !is_counted {
                return Err(violation(format!(
                    "a write has changed {before:?} to {after:?}"
                )));
            }
        }
        self.world.mark("stayed-idle");
        Ok(())
    }

    /// A pause delays the commands of all groups on all nodes, until it expires or is ended.
    async fn pause_proposals(&self, rng: &mut SeededRng) -> Checked {
        let nodes = u64::from(self.world.plan().nodes);
        let node = rng.range(0, nodes) as u32;
        let group = rng.range(0, MAIN as u64 + 1) as usize;
        let main = self.replica(0, MAIN).map_err(violation)?;
        let pause = self.election_timeout;
        self.settle(group).await?;

        let is_ended = rng.chance(0.5);
        for duration in std::iter::once(pause).chain(is_ended.then_some(Duration::ZERO)) {
            expect(
                "the result of a pause",
                Ok(()),
                main.pause_proposals(duration).await,
            )?;
        }
        self.host.sleep(pause / 4).await;
        let began = self.world.now();
        self.put(node, group).await.map_err(violation)?;
        let elapsed = self.world.now() - began;
        let expected = if is_ended {
            Duration::ZERO..pause / 2
        } else {
            pause / 2..pause * 3 / 2
        };
        expect(
            &format!("a write's duration of {elapsed:?} to be in {expected:?}"),
            true,
            expected.contains(&elapsed),
        )
    }

    async fn transfer_leadership(&self, rng: &mut SeededRng) -> Checked {
        let group = rng.range(0, MAIN as u64 + 1) as usize;
        let before = self.settle(group).await?;
        let successor = *rng.pick(&self.others(before.leader));
        let recipient = self
            .replica(rng.range(0, 3) as u32, group)
            .map_err(violation)?;

        expect(
            "the result of a transfer",
            Ok(()),
            recipient.transfer_leader(u64::from(successor) + 1),
        )?;
        self.expect_handover(group, &before, &[successor]).await
    }

    /// A leader whose disk stalls gives up its leadership.
    async fn stall_leader(&self, rng: &mut SeededRng) -> Checked {
        let group = rng.range(0, MAIN as u64 + 1) as usize;
        let before = self.settle(group).await?;
        let leader = self.replica(before.leader, group).map_err(violation)?;
        let wait = self.election_timeout / 3;

        self.world.stall_disk(before.leader, self.election_timeout);
        let written = self.host.timeout(wait, leader.propose(None, put())).await;
        expect("a write on a stalled disk to wait", true, written.is_err())?;
        expect(
            "the stalled write to be reported",
            true,
            leader.writing_for() > wait / 2,
        )?;
        // The node repeats this while its disk is stalled. Its vote is stalled too, so the others may need an election.
        let has_stepped_down = || async {
            leader.give_way();
            match self.status(before.leader, group).await?.role {
                Role::Leader => Err(format!("{} still leads", name(before.leader))),
                _ => Ok(()),
            }
        };
        let goal = "a stalled leader to step down";
        self.within(self.election_timeout / 2, goal, has_stepped_down)
            .await?;

        let is_idle = || async {
            match leader.writing_for() {
                Duration::ZERO => Ok(()),
                age => Err(format!("a write is reported as {age:?} old")),
            }
        };
        self.within(SETTLING, "the stall to end", is_idle).await
    }

    /// A leader that shuts down hands over first. All who have requested the shutdown wait for its end.
    async fn shut_down_leader(&self, rng: &mut SeededRng) -> Checked {
        let group = rng.range(0, MAIN as u64) as usize;
        let before = self.settle(group).await?;
        let leader = self.replica(before.leader, group).map_err(violation)?;
        let directory = format!("data/groups/{}/", super::NAMES[group]);

        // A read starts a heartbeat, so that heartbeats no longer coincide with the leader's checks of its quorum.
        let read = leader.read(Consistency::Linearizable).await.map(drop);
        expect("the result of a read", Ok(()), read)?;
        let idle = rng.range(0, self.election_timeout.as_nanos() as u64);
        self.host.sleep(Duration::from_nanos(idle)).await;

        let shut_down = || async {
            let stopped = self.host.timeout(ATTEMPT, leader.shutdown()).await;
            expect("a shutdown to end", true, stopped.is_ok())?;
            let mut open = self.world.disk(before.leader, |disk| disk.open_files());
            open.retain(|path| path.starts_with(&directory));
            expect(
                "the open files after a shutdown",
                Vec::<String>::new(),
                open,
            )?;
            let written = leader.propose(None, put()).await.map(drop);
            expect(
                "a write after a shutdown",
                Err(RequestError::Stopped),
                written,
            )
        };
        let successors = self.others(before.leader);
        let handover = self.expect_handover(group, &before, &successors);
        futures_util::future::try_join3(shut_down(), shut_down(), handover).await?;

        self.world.restart(before.leader);
        self.world.mark("handed-over");
        self.settle(group).await.map(drop)
    }

    /// A node that returns with an earlier image of its current run's disk must replace that data.
    async fn roll_back(&self, node: u32) -> Checked {
        self.settle(MAIN).await?;
        let image = self.world.disk(node, |disk| disk.clone());
        let reasons = || {
            let files = self.world.disk(node, |disk| disk.files()).into_iter();
            let is_reason =
                |path: &String| path.contains("/quarantine/") && path.ends_with("/reason");
            let read = |path: String| {
                self.world
                    .disk(node, |disk| disk.contents(format!("/{path}").as_ref()))
            };
            let contents = files.map(|(path, _)| path).filter(is_reason).flat_map(read);
            Vec::from_iter(contents.map(|bytes| String::from_utf8_lossy(&bytes).into_owned()))
        };
        // An earlier repair has left its own quarantine.
        if !reasons().is_empty() {
            return Ok(());
        }
        self.settle(MAIN).await?;
        self.host.sleep(EPOCH_TIME).await;

        self.world.shared::<Overrides>().lock().repairs = true;
        self.world.lose_disk(node);
        self.world.disk(node, |disk| disk.revert_to(&image));
        self.world.restart(node);
        let is_detected = || async {
            match reasons() {
                reasons if reasons.iter().any(|reason| reason.contains("older copy")) => Ok(()),
                reasons => Err(format!(
                    "{} has quarantined data for the reasons {reasons:?}",
                    name(node)
                )),
            }
        };
        self.within(
            SETTLING,
            "a rolled back directory to be detected",
            is_detected,
        )
        .await?;
        for group in (0..=MAIN).rev() {
            self.settle(group).await?;
        }
        self.world.mark("rollback-detected");
        Ok(())
    }
}

pub(super) fn put() -> bytes::Bytes {
    let put = Put {
        key: KEY.into(),
        value: "value".into(),
        return_previous: false,
    };
    KvCommand::Put(put).encode()
}

pub(super) fn violation(message: String) -> Violation {
    Violation::new(PROPERTY, message)
}

pub(super) fn expect<T: PartialEq + std::fmt::Debug>(
    subject: &str,
    expected: T,
    actual: T,
) -> Checked {
    expect_equal(PROPERTY, subject, expected, actual)
}
