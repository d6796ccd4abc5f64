//! The Maintenance service.

use super::{Caller, Etcd, RETRY, Reply, ResponseSender, to_etcd_error, watch::send};
use crate::etcd::{
    VERSION,
    command::{Action, read},
};
use bytes::Bytes;
use holdfast_api::{BrokenOff, Problem};
use holdfast_etcd::{Code, Error, Message, Method, messages::*};
use holdfast_host::BoxFuture;
use holdfast_http::grpc::framed;
use holdfast_kv_core::Kv;
use holdfast_replica::{Consistency, MemberRole};
use ring::digest;
use tokio::sync::mpsc;

/// The chunks of a backup.
type Chunks = mpsc::Receiver<Result<Bytes, BrokenOff>>;

/// A function that starts a backup of the node.
pub type Backups =
    Box<dyn Fn(Consistency) -> BoxFuture<'static, Result<Chunks, Problem>> + Send + Sync>;

/// etcd clients accept a snapshot only if its size is a multiple of this, plus a hash.
const BLOCK_BYTES: usize = 512;
/// The maximum bytes of a snapshot per message.
const BLOB_BYTES: usize = 256 << 10;

impl Etcd {
    pub(super) async fn maintain(
        &self,
        method: Method,
        caller: &Caller,
        request: &Bytes,
    ) -> Result<Bytes, Error> {
        match method {
            Method::Status => return self.status().await,
            Method::Alarm => return self.alarm(caller, read(request)?).await,
            _ => {}
        }
        let store = self.local().await?;
        caller.check_admin(&store.metadata.users)?;
        let revision = store.revision();
        match method {
            Method::Defragment => {
                tracing::info!("nothing to defragment: compaction frees space automatically");
            }
            Method::MoveLeader => self.move_leader(read(request)?).await?,
            _ => {
                let HashKvRequest {
                    revision: requested,
                } = read(request)?;
                let compact_revision = store.compacted_at();
                let _one_at_a_time = self.large_reads.acquire().await;
                let hash = self
                    .host
                    .blocking(move |_| store.hash_up_to(requested))
                    .await?;
                let response = HashResponse {
                    header: None,
                    hash,
                    compact_revision,
                };
                return Ok(self.reply(revision, &response));
            }
        }
        Ok(self.reply(revision, &Empty {}))
    }

    async fn status(&self) -> Result<Bytes, Error> {
        let status = self.parts.replica.status().await.map_err(to_etcd_error)?;
        let store = self.local().await?;
        let alarms = self.alarms(&store).into_iter().map(|member| {
            let kind = if member.alarm == AlarmType::NOSPACE {
                "NOSPACE"
            } else {
                "CORRUPT"
            };
            format!("memberID:{} alarm:{kind} ", member.member_id)
        });
        let leaderless = status
            .leader
            .is_none()
            .then(|| Error::NO_LEADER.to_string());
        let local = status.members.iter().find(|member| member.id == status.id);
        let response = StatusResponse {
            header: None,
            version: VERSION.to_owned(),
            db_size: weight(&store) as i64,
            db_size_in_use: weight(&store) as i64,
            leader: status.leader.unwrap_or(0),
            raft_index: status.commit,
            raft_term: status.term,
            raft_applied_index: status.applied,
            errors: leaderless.into_iter().chain(alarms).collect(),
            is_learner: local.is_some_and(|local| local.role == MemberRole::Learner),
        };
        Ok(self.reply(store.revision(), &response))
    }

    /// Returns the alarms raised by clients, plus the quota alarm, which clears once the store is below its quota.
    pub(super) fn alarms(&self, store: &Kv) -> Vec<AlarmMember> {
        let mut all = (*store.metadata.alarms).clone();
        if (1..=store.size().bytes).contains(&self.parts.keeper.bounds().quota_bytes) {
            all.insert((self.parts.node, AlarmType::NOSPACE.0));
        }
        let members = all.into_iter().map(|(member_id, kind)| AlarmMember {
            member_id,
            alarm: AlarmType(kind),
        });
        members.collect()
    }

    async fn alarm(&self, caller: &Caller, request: AlarmRequest) -> Result<Bytes, Error> {
        if !(AlarmAction::GET..=AlarmAction::DEACTIVATE).contains(&request.action) {
            let reason = format!("etcdserver: unknown alarm action {}", request.action.0);
            return Err(Error::new(Code::InvalidArgument, reason));
        }

        let store = self.current().await?;
        let mut response = AlarmResponse::default();
        if request.action == AlarmAction::GET {
            response.alarms = self.alarms(&store);
            let kinds = [AlarmType::NONE, request.alarm];
            response
                .alarms
                .retain(|member| kinds[0] == kinds[1] || member.alarm == kinds[1]);
        } else if [AlarmType::NOSPACE, AlarmType::CORRUPT].contains(&request.alarm) {
            caller.check_admin(&store.metadata.users)?;
            let action = Action::Alarm {
                node: request.member_id,
                kind: request.alarm.0,
                is_raised: request.action == AlarmAction::ACTIVATE,
            };
            return Ok(self.reply_applied(&self.replicate(&caller.principal, action, &[]).await?));
        }
        Ok(self.reply(store.revision(), &response))
    }

    async fn move_leader(
        &self,
        MoveLeaderRequest { target_id }: MoveLeaderRequest,
    ) -> Result<(), Error> {
        let pulse = &self.parts.pulse;
        let since = self.host.now();
        if pulse.leader() != Some(self.parts.node) {
            return Err(Error::NOT_LEADER);
        }
        let members = self.members().await?;
        if !members
            .iter()
            .any(|member| member.id == target_id && member.role == MemberRole::Voter)
        {
            return Err(Error::BAD_TRANSFEREE);
        }
        self.parts
            .replica
            .transfer_leader(target_id)
            .map_err(to_etcd_error)?;
        while pulse.leader() != Some(target_id) {
            if self.host.now().since(since) >= self.parts.request_timeout {
                return Err(Error::TIMED_OUT);
            }
            self.host.sleep(RETRY).await;
        }
        Ok(())
    }

    pub(super) async fn snapshot(&self, caller: &Caller) -> Result<Reply, Error> {
        // A snapshot is needed most when the quorum is lost.
        let current = self
            .host
            .timeout(2 * self.parts.election_timeout, self.current());
        let consistency = match current.await {
            Ok(Ok(_)) => Consistency::Linearizable,
            _ => {
                tracing::warn!(
                    "no quorum: the snapshot contains only what this member has applied"
                );
                Consistency::Stale
            }
        };
        caller.check_admin(&self.parts.pulse.users())?;
        let chunks = (self.parts.backups)(consistency).await;
        let chunks = chunks.map_err(|problem| Error::new(Code::Unavailable, problem.detail))?;
        self.stream("etcd-snapshot", caller.clone(), async |_, _, out| {
            send_snapshot(chunks, &out).await
        })
    }
}

/// Returns the store size reported to etcd clients, which includes all retained versions. It is never zero, because
/// etcdctl divides by it.
pub(super) fn weight(store: &Kv) -> u64 {
    (store.size().bytes + store.size().old_bytes).max(1)
}

/// Sends a backup, zero padding to a whole block, and the SHA-256 of both.
async fn send_snapshot(mut chunks: Chunks, out: &ResponseSender) -> Result<(), Error> {
    let mut hash = digest::Context::new(&digest::SHA256);
    let mut sent = 0_usize;
    // The size is unknown until the end. Clients keep reading while `remaining_bytes` is nonzero.
    let message = |blob: &[u8], remaining_bytes| {
        let blob = Bytes::copy_from_slice(blob);
        framed(
            &SnapshotResponse {
                header: None,
                remaining_bytes,
                blob,
            }
            .encode_to_vec(),
        )
    };
    while let Some(chunk) = chunks.recv().await {
        let chunk = chunk.map_err(|_| {
            Error::new(
                Code::Internal,
                "the backup was interrupted; see the node's log for details",
            )
        })?;
        hash.update(&chunk);
        sent += chunk.len();
        let blobs: Vec<Bytes> = chunk
            .chunks(BLOB_BYTES)
            .map(|blob| message(blob, 1))
            .collect();
        send(out, blobs).await?;
    }
    let mut end = vec![0; sent.next_multiple_of(BLOCK_BYTES) - sent];
    hash.update(&end);
    end.extend_from_slice(hash.finish().as_ref());
    send(out, [message(&end, 0)]).await
}
