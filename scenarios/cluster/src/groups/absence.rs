//! [Drills](super::drills) in which a member is absent: one that is down during many writes, one that never starts, and
//! one that is removed.

use super::{
    MAIN, SETTLING,
    drills::{DrillContext, expect, put, violation},
};
use futures_util::future::join_all;
use holdfast_harness::{
    cluster::{PEER_PORT, name},
    expect::Checked,
};
use holdfast_replica::{GroupCommand, MemberRole, Rejection, RequestError};
use holdfast_replica_harness::settings::choose;
use holdfast_sim::draw::SeededRng;

/// The number of concurrent writes.
const BURST: u64 = 16;
const MAX_WRITES: u64 = 320;
/// The id of a member that has no machine.
const MISSING: u64 = 50;

impl DrillContext<'_> {
    /// The leader reports a follower that is down, and brings it up to date when it returns. All members keep
    /// taking snapshots.
    pub(super) async fn miss_writes(&self, rng: &mut SeededRng) -> Checked {
        let group = rng.range(0, MAIN as u64 + 1) as usize;
        self.settle(MAIN).await?;
        let leader = self.settle(group).await?.leader;
        let absent = *rng.pick(&self.others(leader));
        self.world.kill(absent);

        let settings = choose(&self.world.plan()).settings;
        let retained = 2 * settings.snapshot_entries + settings.keep_entries;
        let writes = if retained < MAX_WRITES {
            retained + BURST
        } else {
            BURST
        };
        let replica = self.replica(leader, group).map_err(violation)?;
        for _ in 0..writes / BURST {
            let results = join_all((0..BURST).map(|_| replica.propose(None, put()))).await;
            let error = results.into_iter().find_map(Result::err);
            expect(
                "the error of a write while one follower is down",
                None,
                error,
            )?;
        }

        let status = self.status(leader, group).await.map_err(violation)?;
        let member = &status.members[absent as usize];
        let is_behind = status.behind(member) >= Some(writes / BURST * BURST);
        expect(
            &format!("{member:?} to be behind by all writes"),
            true,
            is_behind,
        )?;
        self.world.restart(absent);
        self.settle(group).await?;
        self.within(
            SETTLING,
            "recent snapshots, and no leftover copies",
            || async {
                // A snapshot that falls due while another is written is skipped until the next interval.
                self.put(leader, group).await?;
                for node in 0..self.world.plan().nodes {
                    let status = self.status(node, group).await?;
                    if status.applied.saturating_sub(status.snapshot_index)
                        > 2 * settings.snapshot_entries
                    {
                        return Err(format!(
                            "{} has taken no snapshot since entry {}",
                            name(node),
                            status.snapshot_index
                        ));
                    }
                    self.check_no_copies(node)?;
                }
                Ok(())
            },
        )
        .await
    }

    /// Checks that a node keeps no copy of its tables for a transfer that has ended.
    fn check_no_copies(&self, node: u32) -> Result<(), String> {
        let mut files = self.world.disk(node, |disk| disk.files()).into_iter();
        match files.find(|(path, _)| path == "data/replica/disk-machine.copy") {
            Some((path, _)) => Err(format!("{} still has /{path}", name(node))),
            None => Ok(()),
        }
    }

    /// A new member that never starts stays a learner, is reported as unresponsive, and can be removed again.
    pub(super) async fn add_missing_member(&self) -> Checked {
        let leader = self.settle(MAIN).await?.leader;
        let main = self.replica(leader, MAIN).map_err(violation)?;
        let address = format!("missing:{PEER_PORT}");
        let add = GroupCommand::Add {
            node: MISSING,
            address: address.clone(),
        };
        // A client may repeat the request while the change is in progress.
        for _ in 0..2 {
            expect(
                "the result of adding a member",
                Ok(Ok(())),
                main.change_group(add.clone()).await,
            )?;
        }

        // Only the check of its quorum tells a leader who responds.
        let has_checks = choose(&self.world.plan()).settings.raft.check_quorum;
        let shows = |expected: Option<MemberRole>| {
            let address = &address;
            async move {
                let status = self.status(leader, MAIN).await?;
                let member = status.members.iter().find(|member| member.id == MISSING);
                let is_reported = member.is_none_or(|member| {
                    (&member.address, member.matched) == (address, Some(0))
                        && (!has_checks || member.is_responsive == Some(false))
                });
                if member.map(|member| member.role) == expected
                    && is_reported
                    && status.is_changing == expected.is_some()
                {
                    Ok(())
                } else {
                    Err(format!("{member:?}, changing: {}", status.is_changing))
                }
            }
        };
        self.within(SETTLING, "an unresponsive learner", || {
            shows(Some(MemberRole::Learner))
        })
        .await?;
        self.put(leader, MAIN).await.map_err(violation)?;

        let remove = GroupCommand::Remove { node: MISSING };
        expect(
            "the result of removing a learner",
            Ok(Ok(())),
            main.change_group(remove).await,
        )?;
        self.within(SETTLING, "the learner to be removed", || shows(None))
            .await?;
        self.world.mark("missing-member-removed");
        Ok(())
    }

    /// A member that was removed while it runs tells its clients so, instead of making them wait for a leader.
    pub(super) async fn expect_outside(&self, node: u32) -> Checked {
        self.within(
            SETTLING,
            "a removed member to reject requests as such",
            || async {
                let written = self.replica(node, MAIN)?.propose(None, put()).await;
                let status = self.status(node, MAIN).await?;
                match written {
                    Err(RequestError::Rejected(Rejection::NotMember)) if status.is_outside => {
                        Ok(())
                    }
                    _ => Err(format!("a write returns {written:?}, with {status:?}")),
                }
            },
        )
        .await
    }
}
