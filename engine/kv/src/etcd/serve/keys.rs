//! The KV service.

use super::{Caller, Etcd, background::idle_step};
use crate::etcd::{
    check::{Op, Requirement, check_one_request_per_step},
    command::{Action, Applied, read},
    users::Principal,
};
use bytes::Bytes;
use holdfast_api::{ProblemKind, budget::charge_read};
use holdfast_etcd::{Error, Message, Method, messages::*};
use holdfast_kv_core::{Kv, TOO_MUCH, budget::Budget};
use holdfast_planted::planted;
use holdfast_replica::{Consistency, StateFiles};
use std::sync::Arc;

/// A read of more keys or bytes than these runs on a blocking thread.
const SHORT_KEYS: u64 = 1_000;
const SHORT_BYTES: u64 = 2 << 20;
/// The key threshold for a file-backed store, where each key may need a disk read.
const SHORT_KEYS_IN_FILES: u64 = 8;
/// Responses above this size are built one at a time.
const LARGE_BYTES: u64 = 16 << 20;

impl Etcd {
    /// Serves a read. Its response counts against the memory budget until the client has received it.
    async fn look_up<A: Message>(
        &self,
        store: Kv,
        read: impl Fn(&mut Kv, Budget) -> Result<A, Error> + Send + Sync + 'static,
    ) -> Result<Bytes, Error> {
        let response = self.build_response(store, read).await?;
        charge_read(&self.host, "kv", response).map_err(|_| Error::TOO_MANY_REQUESTS)
    }

    /// Runs a read: inline if it is small, otherwise on a blocking thread.
    async fn build_response<A: Message>(
        &self,
        mut store: Kv,
        execute: impl Fn(&mut Kv, Budget) -> Result<A, Error> + Send + Sync + 'static,
    ) -> Result<Bytes, Error> {
        let limit = self.parts.config.response_bytes;
        let keys = if store.has_files() {
            SHORT_KEYS_IN_FILES
        } else {
            SHORT_KEYS
        };
        match execute(&mut store, Budget::within(keys, SHORT_BYTES.min(limit))) {
            Err(error) if error == TOO_MUCH => {}
            short => return Ok(self.reply(store.revision(), &short?)),
        }
        let execute = Arc::new(execute);
        let within = |bytes: u64| {
            let etcd = self.clone();
            let mut store = store.clone();
            let execute = execute.clone();
            self.host.blocking(move |_| {
                let long = execute(&mut store, Budget::within(u64::MAX, bytes))?;
                Ok(etcd.reply(store.revision(), &long))
            })
        };
        match within(LARGE_BYTES.min(limit)).await {
            Err(error) if error == TOO_MUCH => {}
            long => return long,
        }
        let _turn = self.large_reads.acquire().await;
        within(limit).await.map_err(|error| {
            if error == TOO_MUCH {
                too_large(limit)
            } else {
                error
            }
        })
    }

    /// Authorizes a read-only request and returns the snapshot to serve it from.
    async fn store_for(&self, caller: &Caller, op: Op<'_>) -> Result<Kv, Error> {
        let is_local = op.all(&mut |step| matches!(step, Op::Range(range) if range.serializable));
        // A transaction with only comparisons is also linearizable.
        let has_range = !op.all(&mut |_| false);
        let skips_quorum = match op {
            Op::Range(_) => planted!("stale-range"),
            _ => planted!("stale-txn"),
        };
        let consistency = if is_local && has_range || skips_quorum {
            Consistency::Stale
        } else {
            Consistency::Linearizable
        };
        let store = self.read(consistency).await?;
        caller.check_all(&store, op)?;
        Ok(store)
    }

    pub(super) async fn range(
        &self,
        caller: &Caller,
        request: RangeRequest,
    ) -> Result<Bytes, Error> {
        let op = Op::Range(&request);
        op.check(0)?;
        let store = self.store_for(caller, op).await?;
        let execute = move |store: &mut Kv, mut budget| store.execute_range(&request, &mut budget);
        self.look_up(store, execute).await
    }

    /// Handles a put or a delete.
    pub(super) async fn change(
        &self,
        method: Method,
        caller: &Caller,
        request: &Bytes,
    ) -> Result<Bytes, Error> {
        let applied = match method {
            Method::Put => self.write(caller, Op::Put(&read(request)?), request).await,
            _ => {
                self.write(caller, Op::Delete(&read(request)?), request)
                    .await
            }
        };
        Ok(self.reply_applied(&applied?))
    }

    pub(super) async fn txn(&self, caller: &Caller, request: &Bytes) -> Result<Bytes, Error> {
        let txn: TxnRequest = read(request)?;
        check_one_request_per_step(&txn)?;
        let op = Op::Txn(&txn);
        if !op.all(&mut |step| matches!(step, Op::Range(_))) {
            return Ok(self.reply_applied(&self.write(caller, op, request).await?));
        }
        op.check(self.parts.config.max_txn_ops)?;
        let store = self.store_for(caller, op).await?;
        let execute = move |store: &mut Kv, budget| store.execute_txn(&txn, budget);
        self.look_up(store, execute).await
    }

    /// Executes a transaction that the node built on a client's behalf. Also returns the revision.
    pub(super) async fn transact(
        &self,
        caller: &Caller,
        txn: TxnRequest,
    ) -> Result<(u64, TxnResponse), Error> {
        let applied = self
            .write(caller, Op::Txn(&txn), &txn.encode_to_vec())
            .await?;
        Ok((applied.revision, read(&applied.response)?))
    }

    /// Checks and replicates a change. `request` is `op` in protobuf.
    async fn write(&self, caller: &Caller, op: Op<'_>, request: &[u8]) -> Result<Applied, Error> {
        op.check(self.parts.config.max_txn_ops)?;
        if request.len() as u64 > self.parts.config.request_bytes {
            return Err(Error::REQUEST_TOO_LARGE);
        }
        if caller.identity.is_some() || self.parts.keeper.is_near_quota() {
            Box::pin(self.admit(caller, op)).await?;
        }
        if !op.all(&mut |step| !matches!(step, Op::Put(_))) {
            let admitted = self.parts.keeper.admit_to_disk(request.len()).await;
            admitted.map_err(|_| Error::NO_SPACE)?;
        }
        // An unauthorized client must not fill the log with requests that the store will reject.
        if caller.principal == Principal::Anonymous && self.parts.pulse.is_locked() {
            Box::pin(self.current())
                .await?
                .allow_all(&caller.principal, op)?;
        }
        let action = match op {
            Op::Put(_) => Action::Put,
            Op::Delete(_) => Action::Delete,
            Op::Txn(_) | Op::Range(_) => Action::Txn,
        };
        self.replicate(&caller.principal, action, request).await
    }

    /// Replicates an [`Action::Import`] of these keys, subject to the quotas. Returns the store's revision.
    pub(crate) async fn import(
        &self,
        caller: &Caller,
        action: Action,
        kvs: Vec<KeyValue>,
    ) -> Result<u64, Error> {
        let put = |kv: &KeyValue| {
            RequestOp::from(PutRequest {
                key: kv.key.clone(),
                value: kv.value.clone(),
                ..PutRequest::default()
            })
        };
        let puts = TxnRequest {
            success: kvs.iter().map(put).collect(),
            ..TxnRequest::default()
        };
        self.admit(caller, Op::Txn(&puts)).await?;

        let keys = RangeResponse {
            kvs,
            ..RangeResponse::default()
        };
        let keys = holdfast_etcd::Message::encode_to_vec(&keys);
        let admitted = self.parts.keeper.admit_to_disk(keys.len()).await;
        admitted.map_err(|_| Error::NO_SPACE)?;
        Ok(self
            .replicate(&Principal::Node, action, &keys)
            .await?
            .revision)
    }

    /// Checks a change against the scopes of an API key, and against the quota.
    pub(crate) async fn admit(&self, caller: &Caller, op: Op<'_>) -> Result<(), Error> {
        let mut puts = Vec::new();
        let mut has_lease = false;
        op.all(&mut |step| {
            if let Op::Put(put) = step {
                puts.push((&put.key, put.value.len()));
                has_lease |= put.lease != 0;
            }
            true
        });
        if caller.identity.is_some() {
            // Only the check of a lease's keys needs the store.
            let store = if has_lease {
                self.current().await?
            } else {
                Kv::new()
            };
            caller.check_all(&store, op)?;
        }
        if !self.parts.keeper.is_near_quota() {
            return Ok(());
        }
        let admitted = self.parts.keeper.admit_puts(&puts).await;
        admitted.map_err(|problem| match problem.kind {
            ProblemKind::QuotaReached => Error::NO_SPACE,
            _ => Error::TIMED_OUT,
        })
    }

    pub(super) async fn compact(&self, caller: &Caller, request: &Bytes) -> Result<Bytes, Error> {
        let CompactionRequest { revision, physical } = read(request)?;
        caller.check_scope(
            &Kv::new(),
            Requirement::Write(&Bytes::new(), &Bytes::from_static(&[0])),
        )?;
        let applied = self
            .replicate(&caller.principal, Action::Compact { revision }, &[])
            .await?;
        let step =
            |store: Kv| (store.swept_revision() < revision as u64).then(|| idle_step(&store));
        while physical && let Some(changes) = step(self.local().await?) {
            self.sweep(changes).await?;
        }
        Ok(self.reply_applied(&applied))
    }
}

fn too_large(limit: u64) -> Error {
    let limit = holdfast_units::format_bytes(limit);
    let text = format!(
        "etcdserver: the response is larger than {limit}; paginate with a limit, or raise etcd.answer_bytes"
    );
    Error {
        text: text.into(),
        ..TOO_MUCH
    }
}
