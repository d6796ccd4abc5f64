//! Groups that are bootstrapped by their first write. They do not exist in a cluster that never uses their services.

use crate::{groups::Starter, replica::VERSION_TIMEOUT};
use holdfast_api::{GroupCreator, Problem, ProblemKind, backend::unread};
use holdfast_host::BoxFuture;
use holdfast_replica::{GroupCommand, meet};
use std::fmt::Display;

/// Bootstraps a group on the first write to its service.
#[derive(Clone)]
pub(crate) struct GroupBootstrap {
    pub starter: Starter,
    /// The name of the group, and of its service in messages.
    pub name: &'static str,
    /// The data version that introduced the group.
    pub since: u32,
}

impl GroupBootstrap {
    /// Waits until the cluster has the group. Returns false if the node stops first.
    pub async fn wait_until_created(&self) -> bool {
        let mut cluster = self.starter.first.cluster();
        let created = cluster.wait_for(|cluster| cluster.groups.contains_key(self.name));
        created.await.is_ok()
    }

    fn is_known(&self) -> bool {
        self.starter
            .first
            .cluster()
            .borrow()
            .groups
            .contains_key(self.name)
    }

    fn unavailable(&self, reason: impl Display) -> Problem {
        Problem::new(
            ProblemKind::Unavailable,
            format!("{} cannot start yet: {reason}", self.name),
        )
    }

    /// Returns the reachable members. The others join the group when they come back.
    async fn initial_members(&self) -> Result<Vec<u64>, Problem> {
        let Starter {
            first, settings, ..
        } = &self.starter;
        let host = first.host();
        let own_id = settings.raft.id;
        let members = first.cluster().borrow().members.clone();
        let mut initial_members = Vec::new();
        for (member, address) in &members {
            if *member != own_id {
                match host
                    .timeout(VERSION_TIMEOUT, meet(host, own_id, *member, address))
                    .await
                {
                    Ok(Ok(info)) if info.version < self.since => {
                        return Err(self.unavailable(format!(
                            "node {member} runs a version that does not support it"
                        )));
                    }
                    Ok(Ok(_)) => {}
                    _ => continue,
                }
            }
            initial_members.push(*member);
        }
        let status = *first.disk().standing().borrow();
        if initial_members.len() * 2 > members.len()
            && (status.accepts_changes || initial_members.len() == members.len())
        {
            Ok(initial_members)
        } else {
            Err(self.unavailable(format!(
                "only {} of {} members are reachable and run a version that supports it",
                initial_members.len(),
                members.len()
            )))
        }
    }
}

impl GroupCreator for GroupBootstrap {
    fn is_founded(&self) -> BoxFuture<'_, Result<bool, Problem>> {
        Box::pin(async {
            Ok(self.is_known()
                || self
                    .starter
                    .first
                    .has_group(self.name)
                    .await
                    .map_err(unread)?)
        })
    }

    fn found(&self) -> BoxFuture<'_, Result<(), Problem>> {
        Box::pin(async {
            if self.is_founded().await? {
                return Ok(());
            }
            let command = GroupCommand::Found {
                name: self.name.to_owned(),
                initial_members: self.initial_members().await?,
            };
            self.starter
                .first
                .change_group(command)
                .await
                .map_err(unread)?
                .map_err(|rejection| self.unavailable(rejection))
        })
    }
}
