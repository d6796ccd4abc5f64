use super::{Call, Problem, ProblemKind, State, json_reply, json_response};
use crate::{
    groups,
    wire::{DigestReply, GroupReply, NodeStatus, StatusReply, TaskReply, TransferRequest},
};
use holdfast_api::{Query, ReplyBody, backend::unread, openapi};
use holdfast_kv_core::Kv;
use holdfast_raft::Role;
use holdfast_replica::{Consistency, RequestError, tasks::TaskState};
use http::{HeaderValue, Response, StatusCode, header};
use std::collections::BTreeMap;

/// The name of the first group's tables among the digests.
const TABLES: &str = "tables";

/// The names that etcd's probes exclude. `/readyz` runs only the first of these checks.
const ETCD_CHECKS: [&str; 6] = [
    "linearizable_read",
    "serializable_read",
    "data_corruption",
    "non_learner",
    "NOSPACE",
    "CORRUPT",
];

impl State {
    pub(super) async fn status(&self, call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
        let mut query = Query::parse(call.head.uri.query())?;
        let wants_digest = query.switch("digest")?;
        query.finish()?;
        let status = if wants_digest {
            self.replica.status_with_digest().await
        } else {
            self.replica.status().await
        };
        let status = status.map_err(|error| self.problem_for(error))?;
        // The alarm of a stopped store must still be reported.
        let store = match self.store().await {
            Err(_) if self.host.is_stopped("kv") => Kv::new(),
            store => store?,
        };
        let digests = if wants_digest {
            self.digests().await?
        } else {
            BTreeMap::new()
        };
        let data_id = self.replica.disk().standing().borrow().data_id;
        let status = StatusReply {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            cluster: self.about.cluster.clone(),
            cluster_id: format!("{:016x}", self.about.cluster_id),
            node: self.about.node,
            members: status
                .members
                .iter()
                .map(|member| (member.id, member.address.clone()))
                .collect(),
            role: role_name(status.role).to_owned(),
            term: status.term,
            leader: status.leader,
            commit: status.commit,
            applied: status.applied,
            first_index: status.first_index,
            last_index: status.last_index,
            snapshot_index: status.snapshot_index,
            revision: store.revision(),
            compact_revision: store.compact_revision(),
            keys: store.key_count(),
            digest: status.digest.map(|digest| format!("{digest:016x}")),
            tables_digest: digests.get(TABLES).map(|tables| tables.digest.clone()),
            failed: self.backend.failure(),
            groups: self.group_replies().await,
            data_id: match data_id {
                0 => String::new(),
                data_id => format!("{data_id:016x}"),
            },
            bytes: store.size().bytes,
            alarms: self.maintenance.read(None).await.alarms(),
        };
        let tasks = self.task_replies();
        Ok(json_reply(&NodeStatus {
            status,
            tasks,
            digests,
        }))
    }

    fn task_replies(&self) -> Vec<TaskReply> {
        let mut tasks = [self.replica.disk().tasks(), self.groups.tasks()].concat();
        tasks.sort_by(|left, other| left.name.cmp(&other.name));

        let now = self.host.now();
        let replies = tasks.into_iter().map(|task| TaskReply {
            name: task.name,
            state: match task.state {
                TaskState::Standby => "standby",
                TaskState::Running => "running",
                _ => "idle",
            }
            .to_owned(),
            runs: task.runs,
            last_run_ms: task.last_run.map(|end| now.since(end).as_millis() as u64),
            failures: task.failures,
            error: task.error,
        });
        replies.collect()
    }

    async fn group_replies(&self) -> Vec<GroupReply> {
        let groups = self.groups.status().await.into_iter();
        let mut corruptions = self.groups.corruptions();
        let replies = groups.map(|(name, status)| {
            let role = role_name(status.role);
            let message = corruptions.remove(&name);
            GroupReply {
                fault: message,
                ..groups::reply((name, status), role)
            }
        });
        let mut replies: Vec<GroupReply> = replies.collect();
        replies.extend(corruptions.into_iter().map(groups::failed_reply));
        replies
    }

    /// Hashes the tables and the groups. One that is corrupt is omitted, and raises an alarm.
    async fn digests(&self) -> Result<BTreeMap<String, DigestReply>, Problem> {
        let groups = self
            .groups
            .running()
            .into_iter()
            .map(|(name, group)| (name, group.disk()));
        let mut digests = BTreeMap::new();
        for (name, disk) in [(TABLES.to_owned(), self.replica.disk())]
            .into_iter()
            .chain(groups)
        {
            let hashed = disk.call(Consistency::Stale, |access| {
                let hash = access.machine.content_hash(access.disk, access.now);
                let is_corrupt = access.machine.corruption().is_some();
                (access.machine.applied(), hash, is_corrupt)
            });
            match hashed.await {
                Ok((index, Ok(hash), _)) => {
                    let digest = format!("{hash:016x}");
                    digests.insert(name, DigestReply { index, digest });
                }
                Ok((_, Err(_), true)) => {}
                Ok((_, Err(error), false)) => {
                    return Err(Problem::new(ProblemKind::Unavailable, error.to_string()));
                }
                // An embedding program's group may have no disk state machine.
                Err(RequestError::Stopped) if name != TABLES => {}
                Err(error) => return Err(self.problem_for(error)),
            }
        }
        Ok(digests)
    }

    pub(super) async fn transfer(
        &self,
        mut call: Call<'_>,
    ) -> Result<Response<ReplyBody>, Problem> {
        Query::parse(call.head.uri.query())?.finish()?;
        let request: TransferRequest = call.json().await?;
        let status = self.replica.status().await.map_err(super::to_problem)?;
        let Some(member) = status.members.iter().find(|member| member.id == request.to) else {
            return Err(Problem::bad_request(format!(
                "node {} is not a member of this cluster",
                request.to
            )));
        };
        let transfer = async {
            self.replica
                .transfer_leader(request.to)
                .map_err(super::to_problem)?;
            self.maintenance.transfer_groups(member).await;
            Ok(())
        };
        self.administer(
            (call.actor, call.operation),
            &format!("node {}", request.to),
            transfer,
        )
        .await?;
        let mut response = json_reply(&request);
        // The transfer is asynchronous: the status shows whether it succeeded.
        *response.status_mut() = StatusCode::ACCEPTED;
        Ok(response)
    }

    /// Responds with the OpenAPI document.
    pub(super) fn openapi_document(&self) -> Response<ReplyBody> {
        // Built on first request, because building it takes longer than the rest of startup.
        let document = self.openapi_json.get_or_init(|| {
            let document = openapi::document(self.maintenance.catalog.services);
            let document = if self.has_auth {
                document
            } else {
                openapi::open_to_all(document)
            };
            serde_json::to_vec(&document)
                .expect("the OpenAPI document serializes")
                .into()
        });
        json_response(document.clone())
    }

    /// Handles the liveness probe: succeeds unless storage has failed.
    pub(super) fn health(&self) -> Result<Response<ReplyBody>, Problem> {
        match self.backend.failure() {
            None => Ok(text_reply("ok\n", "text/plain; charset=utf-8")),
            Some(failure) => Err(Problem::new(ProblemKind::Unavailable, failure)),
        }
    }

    /// Handles the readiness probe: succeeds if a linearizable read can be served now and the node is not shutting
    /// down.
    pub(super) async fn ready(&self, query: Option<&str>) -> Result<Response<ReplyBody>, Problem> {
        // Probes send parameters of their own, such as `verbose`.
        let parameters = || query.into_iter().flat_map(|query| query.split('&'));
        let service = parameters().find_map(|parameter| parameter.strip_prefix("service="));
        let service = service.unwrap_or_default();
        if !self.readiness.is_known(service) {
            return Err(Problem::bad_request(format!(
                "query parameter `service`: unknown service `{service}`"
            )));
        }

        let mut excluded = parameters().filter_map(|parameter| parameter.strip_prefix("exclude="));
        if let Some(name) = excluded.clone().find(|name| !ETCD_CHECKS.contains(name)) {
            let names = ETCD_CHECKS.join(", ");
            let detail = format!("unknown check `{name:.64}` (available: {names})");
            return Err(Problem::bad_request(detail));
        }
        if excluded.any(|name| name == "linearizable_read") {
            self.readiness.check_locally(service)?;
        } else {
            self.readiness.check(service).await?;
        }
        Ok(text_reply("ok\n", "text/plain; charset=utf-8"))
    }

    /// Returns this node's local copy of the store.
    pub(super) async fn store(&self) -> Result<Kv, Problem> {
        let read = self.replica.read(Consistency::Stale);
        read.await.map_err(unread)
    }

    /// Converts a replica error to a problem. If the replica stopped because storage failed, reports that failure.
    fn problem_for(&self, error: RequestError) -> Problem {
        match (error, self.backend.failure()) {
            (RequestError::Stopped, Some(failure)) => {
                Problem::new(ProblemKind::Unavailable, failure)
            }
            (error, _) => super::to_problem(error),
        }
    }
}

pub(super) fn text_reply(
    text: impl Into<bytes::Bytes>,
    media_type: &'static str,
) -> Response<ReplyBody> {
    let mut response = Response::new(ReplyBody::full(text));
    let media_type = HeaderValue::from_static(media_type);
    response
        .headers_mut()
        .insert(header::CONTENT_TYPE, media_type);
    response
}

pub(super) const ROLES: [(Role, &str); 4] = [
    (Role::Leader, "leader"),
    (Role::Follower, "follower"),
    (Role::PreCandidate, "pre-candidate"),
    (Role::Candidate, "candidate"),
];

fn role_name(role: Role) -> &'static str {
    let named = ROLES.iter().find(|(candidate, _)| *candidate == role);
    named.expect("every role has a name").1
}
