//! Moves the leadership of a node's groups: away from a wrong clock or a full disk, and on an operator's request.

use super::Maintenance;
use crate::replica::VERSION_TIMEOUT;
use futures_util::future::join_all;
use holdfast_api::budget::Budgets;
use holdfast_replica::{MemberRole, MemberStatus, meet_group};

/// The number of entries by which a successor may lag. The group accepts no writes while it catches up.
const MAX_SUCCESSOR_LAG: u64 = 256;

impl Maintenance {
    /// Transfers the groups that this node leads if its clock is wrong or its disk is full, and another member has neither
    /// fault.
    pub(super) async fn resign_if_faulty(&self) {
        let own_id = self.replica.disk().standing().borrow().id;
        let wrong_clocks = self.wrong_clocks();
        if !wrong_clocks.contains_key(&own_id) && !Budgets::of(&self.host).disk.is_full() {
            return;
        }

        let full_disks = self.agreement.full_disks();
        let is_healthy = |member: &&MemberStatus| {
            member.role == MemberRole::Voter
                && member.is_responsive == Some(true)
                && full_disks.get(&member.id) == Some(&false)
                && !wrong_clocks.contains_key(&member.id)
        };
        for (name, group) in self.all_groups() {
            // A group that has stopped is reported elsewhere.
            let Ok(status) = group.status().await else {
                continue;
            };
            // Only a leader knows the members' progress.
            let healthy = status.members.iter().filter(is_healthy);
            let lags = healthy.filter_map(|member| Some((status.behind(member)?, member.id)));
            if let Some((..=MAX_SUCCESSOR_LAG, successor)) = lags.min()
                && group.transfer_leader(successor).is_ok()
            {
                tracing::warn!(
                    group = name,
                    successor,
                    "the clock is wrong or the disk is full; transferring leadership"
                );
            }
        }
    }

    /// Starts transferring the additional groups that a member runs. A transfer to a member without the group would block
    /// its writes until the transfer times out.
    pub(crate) async fn transfer_groups(&self, to: &MemberStatus) {
        let own_id = self.replica.disk().standing().borrow().id;
        let cluster = self.replica.cluster().borrow().clone();
        let running = self.groups.running();
        let transfer = |(name, number)| {
            let group = running.get(name);
            async move {
                let info = meet_group(&self.host, own_id, to.id, &to.address, number);
                if to.id != own_id {
                    self.host.timeout(VERSION_TIMEOUT, info).await.ok()?.ok()?;
                }
                // As for the first group, the status shows whether it has succeeded.
                group?.transfer_leader(to.id).ok()
            }
        };
        let groups = cluster.groups.iter();
        let transfers =
            Vec::from_iter(groups.map(|(name, record)| transfer((name, record.number))));
        join_all(transfers).await;
    }
}
