//! Captures all groups as of one moment.
//!
//! The node notes the index that it has applied in each group, and then captures each group with a linearizable read.
//! If every read finds the noted index, the cluster had exactly these states between the two rounds. No clock is
//! involved. Pausing the members' proposals only makes that outcome likely.

use super::{
    GroupPosition, TABLES,
    temp_files::{clean_up, temp_path_of},
};
use crate::{groups::Group, maintenance::Maintenance};
use holdfast_api::{Problem, ProblemKind, backend::unread};
use holdfast_host::BoxFuture;
use holdfast_kv_core::Kv;
use holdfast_replica::{Consistency, PendingCapture, PinnedFile, StateMachine};
use std::{sync::Arc, time::Duration};

/// The maximum time for which one attempt delays the cluster's writes.
const PAUSE: Duration = Duration::from_secs(2);
const ATTEMPTS: u32 = 3;
/// The delay between two looks at whether the writes in flight have ended.
const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// One group's on-disk data, pinned until this value is dropped.
pub(crate) struct Captured {
    pub position: GroupPosition,
    pub file: PinnedFile,
}

/// A group's capture whose index is fixed.
pub(crate) type GroupCapture = BoxFuture<'static, Result<Captured, Problem>>;

impl Captured {
    /// Waits for a replica's on-disk data, and returns it with the in-memory state as of the same entry.
    pub async fn of<S: StateMachine>(pending: PendingCapture<S>) -> Result<(Captured, S), Problem> {
        let captured = pending.finish().await.map_err(unread)?.map_err(|error| {
            Problem::new(
                ProblemKind::Unavailable,
                format!("this node cannot take a backup: {error}"),
            )
        })?;
        let position = GroupPosition {
            number: 0,
            index: captured.state.applied(),
            term: captured.state.applied_term(),
            time: captured.state.last_time(),
            on_disk: captured.on_disk,
        };
        let file = captured.file;
        Ok((
            Captured { position, file },
            captured.state.machine().clone(),
        ))
    }
}

/// The data of all groups.
pub(super) struct Cut {
    pub main: Captured,
    pub keys: Kv,
    pub groups: Vec<(String, Captured)>,
    /// The groups that are disabled on this node.
    pub left_out: Vec<String>,
}

impl Cut {
    pub async fn take(node: &Maintenance, consistency: Consistency) -> Result<Cut, Problem> {
        // This read ensures that all previously created groups are known.
        node.replica.read(consistency).await.map_err(unread)?;
        if consistency == Consistency::Linearizable && !Plan::new(node)?.groups.is_empty() {
            for _ in 0..ATTEMPTS {
                if let Some(cut) = Cut::take_while_paused(node).await? {
                    return Ok(cut);
                }
                clean_up(node).await;
            }
            let detail =
                "the cluster's writes did not pause long enough for a consistent backup: try again";
            return Err(Problem::new(ProblemKind::Unavailable, detail));
        }

        let mut captures = Captures::default();
        let plan = Plan::new(node)?.at_any_index();
        captures.begin(node, plan, consistency).await?;
        Ok(captures.finish().await?.expect("any index is accepted"))
    }

    async fn take_while_paused(node: &Maintenance) -> Result<Option<Cut>, Problem> {
        let deadline = node.host.now().saturating_add(PAUSE);
        let mut captures = Captures::default();
        let begun = async {
            node.replica.pause_proposals(PAUSE).await.map_err(unread)?;
            // Copies are expensive, so first wait until the indexes are stable.
            while node.host.now() < deadline {
                let plan = Plan::new(node)?;
                if plan.is_current(node).await? {
                    return captures.begin(node, plan, Consistency::Linearizable).await;
                }
                node.host.sleep(POLL_INTERVAL).await;
            }
            Ok(())
        }
        .await;
        // Otherwise the pause ends by itself.
        let _ = node.replica.pause_proposals(Duration::ZERO).await;
        let cut = captures.finish().await;
        begun.and(cut)
    }
}

/// The groups to capture, and the index at which to capture each.
struct Plan {
    main: Option<u64>,
    groups: Vec<PlannedGroup>,
    left_out: Vec<String>,
}

struct PlannedGroup {
    name: String,
    number: u64,
    group: Arc<dyn Group>,
    index: Option<u64>,
}

impl Plan {
    /// Notes the indexes that this node has applied.
    fn new(node: &Maintenance) -> Result<Plan, Problem> {
        let mut plan = Plan {
            main: Some(*node.replica.applied().borrow()),
            groups: Vec::new(),
            left_out: Vec::new(),
        };
        let records = node.replica.cluster().borrow().groups.clone();
        for (name, record) in records {
            match node.groups.for_backup(&name).transpose()? {
                Some(group) => plan.groups.push(PlannedGroup {
                    name,
                    number: record.number,
                    index: Some(group.applied()),
                    group,
                }),
                None => plan.left_out.push(name),
            }
        }
        Ok(plan)
    }

    fn at_any_index(mut self) -> Plan {
        self.main = None;
        self.groups
            .iter_mut()
            .for_each(|planned| planned.index = None);
        self
    }

    /// Returns whether no group has committed an entry beyond its index.
    async fn is_current(&self, node: &Maintenance) -> Result<bool, Problem> {
        let main: (&dyn Group, _) = (&node.replica, self.main);
        let groups = self
            .groups
            .iter()
            .map(|planned| (&*planned.group, planned.index));
        for (group, index) in Vec::from_iter(groups.chain([main])) {
            group.confirm_current().await.map_err(unread)?;
            if index != Some(group.applied()) {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

/// The captures that have begun. That of the first group exists only if all others do.
#[derive(Default)]
struct Captures {
    main: Option<PendingCapture<Kv>>,
    groups: Vec<(String, u64, GroupCapture)>,
    left_out: Vec<String>,
}

impl Captures {
    /// Stops at the first group that has left its index. The first group comes last, which matters only without
    /// indexes: its tables describe ledger transactions before they are created.
    async fn begin(
        &mut self,
        node: &Maintenance,
        plan: Plan,
        consistency: Consistency,
    ) -> Result<(), Problem> {
        for PlannedGroup {
            name,
            number,
            group,
            index,
        } in plan.groups
        {
            let Some(taking) = group
                .capture(consistency, index, temp_path_of(node, &name))
                .await?
            else {
                return Ok(());
            };
            self.groups.push((name, number, taking));
            node.host.delay_point("backup").await;
        }
        let main = node
            .replica
            .capture_at(consistency, plan.main, temp_path_of(node, TABLES));
        self.main = main.await.map_err(unread)?;
        self.left_out = plan.left_out;
        Ok(())
    }

    /// Waits for all captures, even after an error, so that none writes its file after the cleanup.
    async fn finish(self) -> Result<Option<Cut>, Problem> {
        let mut groups = Vec::new();
        for (name, number, taking) in self.groups {
            groups.push(taking.await.map(|mut captured| {
                captured.position.number = number;
                (name, captured)
            }));
        }
        let main = match self.main {
            Some(pending) => Some(Captured::of(pending).await?),
            None => None,
        };
        let groups = groups.into_iter().collect::<Result<_, _>>()?;
        Ok(main.map(|(main, keys)| Cut {
            main,
            keys,
            groups,
            left_out: self.left_out,
        }))
    }
}
