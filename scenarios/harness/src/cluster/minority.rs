//! Faults of one member that last until the workload has ended. The other members must not notice them.

use super::{
    Cluster, DATA_DIR, backup, name,
    operator::{Operator, describe, id},
};
use crate::expect::Checked;
use holdfast_cluster::recover::recover_alone;
use holdfast_host::Host;
use holdfast_sim::{
    check::Violation,
    full::{FaultEffect, World},
    plan::MemberFault,
};
use std::{path::Path, time::Duration};

/// The id of a partition, which no fault of a plan has.
const PARTITION: u32 = 1 << 20;
/// The time within which a member that returns must be ready.
const RETURN_TIME: Duration = Duration::from_secs(15);

/// A lasting fault of one member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// Its process is down.
    Absent,
    /// Its disk has less free space than the reserve.
    FullDisk,
    /// Its wall clock is stepped while it runs.
    ClockStep {
        /// The error of the clock, in nanoseconds.
        delta_ns: i64,
    },
    /// It restarts with a wrong wall clock, and the operator then makes it the leader.
    ClockWrongAtStart {
        /// The error of the clock, in nanoseconds.
        delta_ns: i64,
    },
    /// It is down while the plan's last node is added and becomes the leader. It then returns,
    /// at first with a link to that leader only, and counts as healthy.
    MissedAddition,
    /// It is removed, but keeps running.
    Removed,
}

impl From<MemberFault> for Fault {
    fn from(fault: MemberFault) -> Fault {
        match fault {
            MemberFault::Absent => Fault::Absent,
            MemberFault::FullDisk => Fault::FullDisk,
            MemberFault::WrongClock(hours) => Fault::ClockStep {
                delta_ns: i64::from(hours) * 3_600_000_000_000,
            },
            MemberFault::Removed => Fault::Removed,
        }
    }
}

/// Injects a [`Fault`] into one member.
pub struct Minority {
    operator: Operator,
    node: u32,
    fault: Fault,
}

impl Minority {
    /// `host` is that of a client.
    pub fn new(world: &World, host: &Host, node: u32, fault: Fault) -> Minority {
        let operator = Operator {
            world: world.clone(),
            host: host.clone(),
            cluster: world.shared::<Cluster>(),
        };
        Minority {
            operator,
            node,
            fault,
        }
    }

    /// Returns the members at which every operation must succeed.
    pub fn healthy(&self) -> Vec<u32> {
        let is_healthy = |node: &u32| *node != self.node || self.fault == Fault::MissedAddition;
        self.operator.nodes().filter(is_healthy).collect()
    }

    /// Waits until the members that are running are ready.
    pub async fn await_bootstrap(&self) -> Checked {
        let operator = &self.operator;
        for node in operator.nodes() {
            if operator.world.is_running(node) {
                operator.await_ready(node).await?;
            }
        }
        Ok(())
    }

    /// Waits until the faulty member knows the first leader, which is before the cluster has committed anything about itself.
    pub async fn await_first_leader(&self) {
        let has_leader = || {
            let tables = self.operator.cluster.tables(self.node);
            tables.is_some_and(|tables| tables.standing().borrow().leader.is_some())
        };
        while !has_leader() {
            self.operator.host.sleep(Duration::from_micros(500)).await;
        }
    }

    /// Checks that a healthy member takes a complete backup.
    pub async fn check_backup(&self, node: u32) -> Checked {
        let goal = format!("take a backup from {}", name(node));
        let take = || backup::take(&self.operator, node);
        self.operator.retry(&goal, take).await.map(drop)
    }

    /// Loses all other members for good, and recovers the cluster from the absent one.
    pub async fn recover(&self) -> Checked {
        let operator = &self.operator;
        let node = self.node;
        let world = &operator.world;
        operator.note("restore", node, "erases the other disks and recovers");
        for other in self.healthy() {
            world.lose_disk(other);
        }

        let random = world.plan().seed | 1;
        let recovered = world.disk(node, |disk| {
            recover_alone(disk, Path::new(DATA_DIR), random, false)
        });
        recovered.map_err(|error| Violation::new("recovery", error.to_string()).at(node))?;
        world.restart(node);
        operator.await_ready(node).await?;
        for other in self.healthy() {
            operator.add(&operator.client([node]), other).await?;
        }
        Ok(())
    }

    /// Makes a member the leader of all groups.
    pub async fn lead(&self, node: u32) -> Checked {
        let operator = &self.operator;
        operator.note("transfer_leadership", node, "transfers leadership to");
        let client = operator.client([node]);
        let goal = format!("make {} the leader", name(node));
        let attempt = || async {
            client.transfer_leader(id(node)).await.map_err(describe)?;
            operator.host.sleep(Duration::from_millis(100)).await;
            let status = client.status(&client.endpoints()[0]).await;
            let status = status.map_err(describe)?;
            let groups = status.groups.iter().map(|group| group.leader);
            let leaders = Vec::from_iter(groups.chain([status.leader]));
            if leaders.iter().all(|leader| *leader == Some(id(node))) {
                return Ok(());
            }
            Err(format!("the groups' leaders are {leaders:?}"))
        };
        operator.retry(&goal, attempt).await
    }

    /// Injects the fault of a plan's event.
    pub(super) async fn inject_after_bootstrap(&self) -> Result<FaultEffect, Violation> {
        self.await_bootstrap().await?;
        self.inject().await?;
        let world = &self.operator.world;
        Ok(if world.now() < world.horizon() {
            FaultEffect::Full
        } else {
            let reason = "it began after the other faults, so the workload may have ended";
            FaultEffect::Partial(reason.to_owned())
        })
    }

    /// Starts the member's fault.
    pub async fn inject(&self) -> Checked {
        let operator = &self.operator;
        let node = self.node;
        let world = &operator.world;
        let others = operator.client(operator.nodes().filter(|other| *other != node));
        match self.fault {
            Fault::Absent => self.stop(),
            Fault::FullDisk => {
                operator.note("nearly_full_disk", node, "fills the disk of");
                world.disk(node, |disk| disk.set_nearly_full(true));
            }
            Fault::ClockStep { delta_ns } => self.step_clock(delta_ns),
            Fault::ClockWrongAtStart { delta_ns } => {
                self.stop();
                self.step_clock(delta_ns);
                world.restart(node);
                operator.await_ready(node).await?;
                // The node may resign before the operator sees it lead, so this does not wait.
                let transfer =
                    || async { others.transfer_leader(id(node)).await.map_err(describe) };
                operator.retry("transfer leadership", transfer).await?;
            }
            Fault::MissedAddition => {
                let added = operator.nodes().end - 1;
                self.stop();
                operator.add(&others, added).await?;
                operator.await_ready(added).await?;
                self.lead(added).await?;

                // The members that it knows would otherwise give it the leader's address with their committed entries.
                let rest = operator.nodes().filter(|other| *other != node).collect();
                world.links(|links| links.split(PARTITION, &[vec![node, added], rest]));
                world.restart(node);
                let ready = operator
                    .host
                    .timeout(RETURN_TIME, operator.await_ready(node));
                ready.await.map_err(|_| {
                    let message =
                        format!("expected to follow the new leader within {RETURN_TIME:?}");
                    Violation::new("minority", message).at(node)
                })??;
                world.links(|links| links.heal(PARTITION));
            }
            Fault::Removed => operator.remove(&others, node).await?,
        }
        Ok(())
    }

    /// Ends the fault, so that the cluster can [settle](super::settle).
    pub async fn repair(&self) -> Checked {
        let operator = &self.operator;
        let node = self.node;
        let world = &operator.world;
        match self.fault {
            Fault::Absent if world.is_running(node) => {}
            Fault::Absent => world.restart(node),
            Fault::FullDisk => world.disk(node, |disk| disk.set_nearly_full(false)),
            Fault::ClockStep { delta_ns } | Fault::ClockWrongAtStart { delta_ns } => {
                self.step_clock(-delta_ns);
            }
            Fault::MissedAddition => {}
            Fault::Removed => {
                world.lose_disk(node);
                operator.add(&operator.client(self.healthy()), node).await?;
            }
        }
        Ok(())
    }

    fn stop(&self) {
        let world = &self.operator.world;
        world.note(self.node, || "the operator stops it".to_owned());
        world.kill(self.node);
    }

    fn step_clock(&self, delta_ns: i64) {
        let world = &self.operator.world;
        let seconds = delta_ns / 1_000_000_000;
        let detail = || format!("the clock of {} is stepped by {seconds} s", name(self.node));
        world.note_fault("clock_step", &[self.node], detail);
        world.clock(self.node, |clock, _| clock.step(delta_ns));
    }
}
