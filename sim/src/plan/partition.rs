//! A partition into any number of groups.

use super::{
    Target,
    check::{FieldError, MAX_RUN_NS, require, within},
};
use serde::{Deserialize, Serialize};

/// A partition into groups that cannot communicate with each other. The nodes that it does not name are one more group.
///
/// Clients reach all groups, unless the partition names a region. Then each client that has a region reaches only the
/// groups with that region or one of its nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Partition {
    /// The members of each group.
    pub groups: Vec<Vec<GroupMember>>,
    /// A node that reaches all groups.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bridge: Option<Target>,
    /// The duration. If absent, it lasts until the end of the safety phase.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub for_ns: Option<u64>,
}

/// A member of a group of a [`Partition`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum GroupMember {
    /// The nodes and clients of a region that the scenario defines.
    Region(String),
    /// Nodes.
    #[serde(untagged)]
    Target(Target),
}

impl Partition {
    /// Returns the members that are not regions, and the bridge.
    pub(crate) fn targets(&self) -> impl Iterator<Item = &Target> {
        let members = self.groups.iter().flatten();
        let targets = members.filter_map(|member| match member {
            GroupMember::Target(target) => Some(target),
            GroupMember::Region(_) => None,
        });
        targets.chain(&self.bridge)
    }

    pub(super) fn check(&self, nodes: u32, field: &str) -> Result<(), FieldError> {
        let has_members = !self.groups.is_empty() && !self.groups.iter().any(Vec::is_empty);
        require(has_members, field, "a group must not be empty")?;
        let is_single = self.bridge != Some(Target::All);
        require(is_single, field, "the bridge must be a single node")?;
        for target in self.targets() {
            if let Target::Node(node) = target {
                let problem = format!("node {node}, but the plan has {nodes} nodes");
                require(*node < nodes, field, problem)?;
            }
        }
        within(
            self.for_ns.unwrap_or(1),
            1,
            MAX_RUN_NS,
            format!("{field}.for_ns"),
        )
    }

    /// Returns the machines and clients of each group, for an event at `at_ns`. The bridge is in all groups.
    #[cfg(madsim)]
    pub(crate) fn resolve(
        &self,
        plan: &super::Plan,
        at_ns: u64,
        leader: Option<u32>,
        regions: &std::collections::BTreeMap<String, Vec<u32>>,
    ) -> Vec<Vec<u32>> {
        use crate::draw::{Domain, SeededRng};

        let mut resolver = super::fault::TargetResolver {
            nodes: plan.nodes,
            leader,
            // The time identifies the event when others are removed.
            rng: SeededRng::new(plan.seed, Domain::Target, 1 << 63 | at_ns),
        };
        let mut groups = vec![Vec::new(); self.groups.len()];
        let mut roles = Vec::new();
        let mut has_region = false;
        for (index, members) in self.groups.iter().enumerate() {
            for member in members {
                match member {
                    GroupMember::Region(name) => {
                        has_region = true;
                        groups[index].extend(regions.get(name).into_iter().flatten());
                    }
                    GroupMember::Target(Target::Node(node)) => groups[index].push(*node),
                    GroupMember::Target(role) => roles.push((index, *role)),
                }
            }
        }
        // Roles come last, so that a follower is not one of the nodes that are named.
        for (index, role) in roles {
            let nodes = resolver.nodes_beside(&[role], &groups.concat());
            groups[index].extend(nodes);
        }

        let named = groups.concat();
        let bridge = self.bridge.map(|bridge| resolver.bridge(bridge, &named));
        let is_other = |node: &u32| !named.contains(node) && Some(*node) != bridge;
        groups.push((0..plan.nodes).filter(is_other).collect());
        let others = groups.len() - 1;
        for machines in regions.values().filter(|_| has_region) {
            let is_client = |machine: &&u32| **machine >= plan.nodes && !named.contains(machine);
            let has_nodes = machines.iter().any(|machine| *machine < plan.nodes);
            for (index, group) in groups.iter_mut().enumerate() {
                let is_near = group.iter().any(|node| machines.contains(node));
                if is_near || !has_nodes && index == others {
                    group.extend(machines.iter().filter(is_client));
                }
            }
        }

        groups.retain(|group| !group.is_empty());
        for group in &mut groups {
            group.extend(bridge);
            group.sort_unstable();
            group.dedup();
        }
        groups
    }
}
