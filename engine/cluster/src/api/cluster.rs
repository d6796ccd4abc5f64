//! Lists the members of the cluster, and adds, replaces and removes them.

use super::{Call, Problem, ProblemKind, State, json_reply, to_problem};
use crate::maintenance::Period;
use crate::wire::cluster::{ClusterMember, ClusterReply, MemberRequest};
use holdfast_api::{Query, ReplyBody};
use holdfast_raft::Waiting;
use holdfast_replica::{GroupCommand, MemberRole, MemberStatus, MembershipError, Status, meet};
use http::{Response, StatusCode};
use std::time::Duration;

/// Maximum time that a request waits for a newly started leader to contact all members.
const CONTACT_TIMEOUT: Duration = Duration::from_secs(3);

impl State {
    pub(super) async fn cluster(&self, call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
        Query::parse(call.head.uri.query())?.finish()?;
        let status = self.replica.status().await.map_err(to_problem)?;
        Ok(json_reply(&self.cluster_reply(&status).await))
    }

    pub(super) async fn overview(&self, call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
        let mut query = Query::parse(call.head.uri.query())?;
        let period = match query.text("period")?.as_deref() {
            None | Some("5m") => Period::FiveMinutes,
            Some("1h") => Period::Hour,
            Some(_) => return Err(Problem::bad_request("`period` must be `5m` or `1h`")),
        };
        query.finish()?;

        let status = self.replica.status().await.map_err(to_problem)?;
        let members = reply(&status).members;
        let overview = self
            .maintenance
            .overview(&self.about.cluster, status.id, members, period);
        Ok(json_reply(&overview.await))
    }

    pub(super) async fn add_member(
        &self,
        mut call: Call<'_>,
    ) -> Result<Response<ReplyBody>, Problem> {
        Query::parse(call.head.uri.query())?.finish()?;
        let request: MemberRequest = call.json().await?;
        let MemberRequest {
            node,
            address,
            replaces,
        } = request;
        let status = self.replica.status().await.map_err(to_problem)?;
        let mut others = status.members.iter().filter(|member| member.id != node);
        if let Some(other) = others.find(|member| member.address == address) {
            let detail = format!("node {} already uses the address {address}", other.id);
            return Err(Problem::new(ProblemKind::WrongStatus, detail));
        }
        let moves = |member: &&MemberStatus| {
            let is_known = member.id == node && member.id != status.id;
            is_known && member.address != address && member.is_responsive == Some(true)
        };
        if let Some(member) = status.members.iter().find(moves) {
            let call = meet(self.replica.host(), status.id, node, &address);
            if !matches!(self.host.timeout(CONTACT_TIMEOUT, call).await, Ok(Ok(_))) {
                let detail = format!(
                    "node {node} is reachable at {}, but not at {address}. Start it at the new address first, and \
                     specify its peer address (--peer-listen)",
                    member.address
                );
                return Err(Problem::new(ProblemKind::WrongStatus, detail));
            }
        }
        let replaced = replaces.map_or(String::new(), |old| format!(", replacing node {old}"));
        let resource = format!("node {node} at {address}{replaced}");
        let command = match replaces {
            Some(old) => GroupCommand::Replace {
                old,
                new: node,
                address,
            },
            None => GroupCommand::Add { node, address },
        };
        self.administer(
            (call.actor, call.operation),
            &resource,
            self.change_membership(command),
        )
        .await?;
        self.accepted().await
    }

    pub(super) async fn remove_member(
        &self,
        call: Call<'_>,
    ) -> Result<Response<ReplyBody>, Problem> {
        Query::parse(call.head.uri.query())?.finish()?;
        let number = call.path.get("node");
        let number = std::str::from_utf8(&number)
            .ok()
            .and_then(|n| n.parse().ok());
        let node =
            number.ok_or_else(|| Problem::bad_request("invalid node ID: expected a number"))?;
        let removal = self.change_membership(GroupCommand::Remove { node });
        self.administer(
            (call.actor, call.operation),
            &format!("node {node}"),
            removal,
        )
        .await?;
        self.accepted().await
    }

    async fn change_membership(&self, command: GroupCommand) -> Result<(), Problem> {
        let until = self.host.now().saturating_add(CONTACT_TIMEOUT);
        let outcome = loop {
            let outcome = self.replica.change_group(command.clone()).await;
            let outcome = outcome.map_err(to_problem)?;
            if outcome != Err(MembershipError::NotAble) || self.host.now() >= until {
                break outcome;
            }
            self.host.sleep(CONTACT_TIMEOUT / 16).await;
        };
        outcome.map_err(|reason| {
            let kind = match reason {
                MembershipError::Invalid => ProblemKind::BadRequest,
                MembershipError::NotMember => ProblemKind::NotFound,
                MembershipError::Full => ProblemKind::QuotaReached,
                MembershipError::IsMember
                | MembershipError::LastVoter
                | MembershipError::NotAble => ProblemKind::WrongStatus,
            };
            let node = match &command {
                GroupCommand::Replace { old, .. } if reason == MembershipError::NotMember => *old,
                GroupCommand::Replace { new, .. } => *new,
                GroupCommand::Add { node, .. } | GroupCommand::Remove { node } => *node,
                _ => return Problem::new(kind, reason.to_string()),
            };
            Problem::new(kind, format!("node {node}: {reason}"))
        })
    }

    async fn accepted(&self) -> Result<Response<ReplyBody>, Problem> {
        let status = self.replica.status().await.map_err(to_problem)?;
        let mut response = json_reply(&self.cluster_reply(&status).await);
        // The change is accepted and proceeds in steps, even across leader changes.
        *response.status_mut() = StatusCode::ACCEPTED;
        Ok(response)
    }
}

impl State {
    /// Builds the membership response. A change is complete once all groups have applied it, and a member's lag is
    /// summed over all groups.
    async fn cluster_reply(&self, status: &Status) -> ClusterReply {
        let mut reply = reply(status);
        reply.changing |= self.groups.lag_behind(status).await;
        if reply.waiting.is_none() {
            reply.waiting = self
                .groups
                .waiting(&self.host, self.replica.cluster())
                .await;
        }
        let behind = self.groups.behind().await;
        for member in &mut reply.members {
            if let (Some(lag), Some(more)) = (&mut member.behind, behind.get(&member.node)) {
                *lag += more;
            }
        }
        reply
    }
}

fn reply(status: &Status) -> ClusterReply {
    let members = status.members.iter().map(|member| ClusterMember {
        node: member.id,
        address: member.address.clone(),
        role: match member.role {
            MemberRole::Voter => "voter",
            MemberRole::Learner => "learner",
            MemberRole::Coming => "coming",
            MemberRole::Leaving => "leaving",
        }
        .to_owned(),
        is_responsive: member.is_responsive,
        behind: status.behind(member),
    });
    ClusterReply {
        node: status.id,
        leader: status.leader,
        changing: status.is_changing,
        members: members.collect(),
        waiting: if status.is_outside {
            Some("it was removed from the cluster".to_owned())
        } else if let Some(waiting) = &status.waiting {
            Some(explain(waiting))
        } else if status.leader.is_none() {
            Some("no leader: election in progress or no quorum".to_owned())
        } else {
            None
        },
    }
}

fn explain(waiting: &Waiting) -> String {
    let silent = match &waiting.silent[..] {
        [] => String::new(),
        silent => format!("; no response yet from {silent:?}"),
    };
    let reason = match waiting {
        Waiting {
            is_unknown: true, ..
        } => "it has no data and is not a member of the cluster",
        Waiting { has_log: true, .. } => "it has no data and is waiting for the leader to admit it",
        _ => "it has no data; a new cluster is bootstrapped once all its members have responded",
    };
    format!("{reason}{silent}")
}
