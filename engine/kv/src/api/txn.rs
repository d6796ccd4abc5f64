use super::{
    KvApi, check_change, check_scope, check_size, convert,
    keys::unexpected,
    types::{
        self, CompareTarget, DeleteReply, Operator, PutReply, TxnOp, TxnReply, TxnRequest,
        TxnResult,
    },
};
use holdfast_api::{
    Problem, Query, ReplyBody, Scope, call::json_reply, session::session, table::Call,
};
use holdfast_kv_core::{
    Compare, CompareWith, Comparison, Delete, KeyRange, KvCommand, KvOutcome, Put, RangeRead, Step,
    StepOutcome, Txn,
};
use http::Response;

/// Rejects (403) a client that lacks the scope for any comparison, or for any operation in either branch.
fn check_scopes(call: &Call<'_>, txn: &Txn) -> Result<(), Problem> {
    for compare in &txn.compare {
        let key = KeyRange::key(compare.key.clone());
        let read = check_scope(call, Scope::KV_READ, &key);
        match compare.with {
            CompareWith::Value(_) => read?,
            // A put also reveals revisions, so the write scope suffices.
            _ => read.or_else(|_| check_scope(call, Scope::KV_WRITE, &key))?,
        }
    }
    let mut steps = txn.success.iter().chain(&txn.failure);
    steps.try_for_each(|step| match step {
        Step::Put(put) => check_change(call, &KeyRange::key(put.key.clone()), put.return_previous),
        Step::Delete(delete) => check_change(call, &delete.keys, delete.return_previous),
        Step::Range(read) => check_scope(call, Scope::KV_READ, &read.keys),
    })
}

impl KvApi {
    /// Executes a transaction.
    pub(super) async fn txn(&self, mut call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
        Query::parse(call.head.uri.query())?.finish()?;
        let session = session(&call.head.headers)?;
        let request: TxnRequest = call.json().await?;
        let txn = self.transaction(request)?;
        check_scopes(&call, &txn)?;
        let command = KvCommand::Txn(txn);
        match self.execute(session, &command).await? {
            KvOutcome::Txn {
                revision,
                succeeded,
                steps,
            } => Ok(json_reply(&TxnReply {
                revision,
                succeeded,
                results: steps
                    .into_iter()
                    .map(|step| result(step, revision))
                    .collect(),
            })),
            other => Err(unexpected(&other)),
        }
    }

    fn transaction(&self, request: TxnRequest) -> Result<Txn, Problem> {
        let steps = |ops: Vec<TxnOp>| {
            let steps = ops.into_iter().map(|op| self.step(op));
            steps.collect::<Result<Vec<Step>, Problem>>()
        };
        Ok(Txn {
            compare: request
                .compare
                .into_iter()
                .map(|compare| self.comparison(compare))
                .collect::<Result<_, _>>()?,
            success: steps(request.success)?,
            failure: steps(request.failure)?,
        })
    }

    fn comparison(&self, compare: types::Compare) -> Result<Compare, Problem> {
        self.check_key(&compare.key.0)?;
        Ok(Compare {
            key: compare.key.0,
            comparison: match compare.op {
                Operator::Equal => Comparison::Equal,
                Operator::NotEqual => Comparison::NotEqual,
                Operator::Greater => Comparison::Greater,
                Operator::Less => Comparison::Less,
            },
            with: match compare.target {
                CompareTarget::CreateRevision(revision) => CompareWith::CreateRevision(revision),
                CompareTarget::ModRevision(revision) => CompareWith::ModRevision(revision),
                CompareTarget::Version(version) => CompareWith::Version(version),
                CompareTarget::Value(value) => CompareWith::Value(value.0),
            },
        })
    }

    fn step(&self, op: TxnOp) -> Result<Step, Problem> {
        match op {
            TxnOp::Put(put) => {
                self.check_key(&put.key.0)?;
                check_size(
                    "the value",
                    put.value.0.len(),
                    self.backend.limits.value_bytes,
                )?;
                Ok(Step::Put(Put {
                    key: put.key.0,
                    value: put.value.0,
                    return_previous: put.prev_kv,
                }))
            }
            TxnOp::Delete(delete) => {
                let keys = convert::key_range(delete.keys)?;
                self.check_range(&keys)?;
                Ok(Step::Delete(Delete {
                    keys,
                    return_previous: delete.prev_kv,
                }))
            }
            TxnOp::Range(read) => {
                let keys = convert::key_range(read.keys)?;
                self.check_range(&keys)?;
                Ok(Step::Range(RangeRead {
                    keys,
                    limit: self.max_keys(read.limit) as u64,
                }))
            }
        }
    }
}

fn result(step: StepOutcome, revision: u64) -> TxnResult {
    match step {
        StepOutcome::Put { previous } => TxnResult::Put(PutReply {
            revision,
            prev_kv: previous.map(convert::pair),
        }),
        StepOutcome::Delete { deleted, previous } => TxnResult::Delete(DeleteReply {
            revision,
            deleted,
            prev_kvs: convert::pairs(previous),
        }),
        StepOutcome::Range(found) => TxnResult::Range(convert::range(found, revision)),
    }
}
