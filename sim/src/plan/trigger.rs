//! Triggers: faults that wait for a fault point, and chains of them.

use super::check::{FieldError, MAX_RUN_NS, require, within};
use serde::{Deserialize, Serialize};

/// The maximum number of times that a trigger fires.
const MAX_TIMES: u32 = 1_000;
/// The maximum number of triggers in a chain.
const MAX_CHAIN_LENGTH: usize = 8;

/// A fault that starts when a node reaches a fault point; see [`holdfast_host::Probe`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Trigger {
    /// The name of the fault point.
    pub point: String,
    /// The prefix of the names of the tasks that count. If empty, all tasks count.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub task: String,
    /// The number of times that the point is reached before the trigger first fires.
    #[serde(default, skip_serializing_if = "super::is_zero")]
    pub skip: u32,
    /// The number of consecutive times that it fires.
    #[serde(default = "once")]
    pub times: u32,
    /// The effect on the task or node that has reached the point.
    pub then: Reaction,
    /// The nodes that count, relative to the one on which the previous trigger of the chain last fired.
    #[serde(default, skip_serializing_if = "NodeFilter::is_any")]
    pub nodes: NodeFilter,
    /// The trigger that is armed once this one has fired for the last time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<Box<Trigger>>,
}

/// The nodes on which a [`Trigger`] of a chain can fire.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NodeFilter {
    /// Every node.
    #[default]
    Any,
    /// Only the node on which the previous trigger fired.
    Same,
    /// Every node but that one.
    Other,
}

impl NodeFilter {
    fn is_any(&self) -> bool {
        *self == NodeFilter::Any
    }
}

/// The effect of a [`Trigger`]. A fault starts `after_ns` after the point is reached and lasts `for_ns`. If `after_ns`
/// is zero, the task does not get past the point before the fault starts, unless the point cannot delay it: it then runs
/// until it next waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[allow(missing_docs, reason = "the enum describes the fields")]
pub enum Reaction {
    /// The task sleeps.
    Delay { for_ns: u64 },
    /// The operation fails.
    Fail,
    /// The process is killed.
    Kill { after_ns: u64, for_ns: u64 },
    /// The machine loses power.
    PowerCut { after_ns: u64, for_ns: u64 },
    /// The machine loses power in the middle of its disk I/O, after this many more operations.
    PowerCutDuringIo { operations: u32, for_ns: u64 },
    /// The process is killed and its disk is erased, if a majority of the disks stays intact.
    LoseDisk { after_ns: u64, for_ns: u64 },
    /// All machines lose power.
    Blackout { after_ns: u64, for_ns: u64 },
    /// The process is paused.
    Pause { after_ns: u64, for_ns: u64 },
    /// The node is partitioned from the other nodes.
    Partition { after_ns: u64, for_ns: u64 },
    /// Nothing happens, except that the next trigger of the chain is armed.
    Continue,
}

fn once() -> u32 {
    1
}

impl Trigger {
    /// Creates a trigger that fires once, the next time that any task reaches `point`.
    pub fn new(point: &str, then: Reaction) -> Self {
        Trigger {
            point: point.to_owned(),
            task: String::new(),
            skip: 0,
            times: 1,
            then,
            nodes: NodeFilter::Any,
            next: None,
        }
    }

    /// Returns this trigger and those that follow it.
    pub fn chain(&self) -> impl Iterator<Item = &Trigger> {
        std::iter::successors(Some(self), |trigger| trigger.next.as_deref())
    }

    /// Validates the chain, which is the field `path` of a plan.
    pub(super) fn check(&self, path: &str) -> Result<(), FieldError> {
        within(
            self.chain().count(),
            1,
            MAX_CHAIN_LENGTH,
            format!("{path}.next"),
        )?;
        let problem = "the first trigger of a chain has no previous node";
        require(self.nodes.is_any(), format!("{path}.nodes"), problem)?;

        for (depth, trigger) in self.chain().enumerate() {
            let field = |name: &str| format!("{path}{}.{name}", ".next".repeat(depth));
            let (after_ns, for_ns) = trigger.then.timing();
            within(trigger.times, 1, MAX_TIMES, field("times"))?;
            within(after_ns, 0, MAX_RUN_NS, field("then"))?;
            within(for_ns, 0, MAX_RUN_NS, field("then"))?;
            // These points are the simulator's own. No code of the program could fail there, or wait at the last two.
            let is_supported = !matches!(
                (trigger.point.as_str(), trigger.then),
                ("disk-job", Reaction::Fail)
                    | (
                        "external-write" | "restarted",
                        Reaction::Fail | Reaction::Delay { .. }
                    )
            );
            let problem = format!("`{}` does not support this reaction", trigger.point);
            require(is_supported, field("then"), problem)?;
            let has_effect = trigger.then != Reaction::Continue || trigger.next.is_some();
            require(
                has_effect,
                field("then"),
                "`continue` needs a `next` trigger",
            )?;
        }
        Ok(())
    }
}

impl Reaction {
    /// Returns the delay before the effect and its duration, in nanoseconds.
    pub(crate) fn timing(self) -> (u64, u64) {
        match self {
            Reaction::Fail | Reaction::Continue => (0, 0),
            Reaction::Delay { for_ns } | Reaction::PowerCutDuringIo { for_ns, .. } => (0, for_ns),
            Reaction::Kill { after_ns, for_ns }
            | Reaction::PowerCut { after_ns, for_ns }
            | Reaction::LoseDisk { after_ns, for_ns }
            | Reaction::Blackout { after_ns, for_ns }
            | Reaction::Pause { after_ns, for_ns }
            | Reaction::Partition { after_ns, for_ns } => (after_ns, for_ns),
        }
    }
}
