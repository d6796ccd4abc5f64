//! Puts with a lease in the REST API.

use super::{
    KvApi,
    keys::{precondition_failed, unexpected},
    leases::to_problem,
};
use crate::etcd::{
    check::Op,
    command::{Action, Applied, EtcdCommand, read},
    serve::{Caller, gateway::etcd},
    users::Principal,
};
use holdfast_api::{Problem, table::Call};
use holdfast_etcd::{Message, messages as etcd};
use holdfast_kv_core::{Compare, CompareWith, Comparison, KeyValue, Put};
use holdfast_replica::Session;

/// Converts a condition on a key's last modified revision to etcd's form.
fn condition(compare: &Compare) -> etcd::Compare {
    let CompareWith::ModRevision(revision) = compare.with else {
        unreachable!("headers compare only revisions");
    };
    etcd::Compare {
        result: match compare.comparison {
            Comparison::Equal => etcd::CompareResult::EQUAL,
            Comparison::NotEqual => etcd::CompareResult::NOT_EQUAL,
            Comparison::Greater => etcd::CompareResult::GREATER,
            Comparison::Less => etcd::CompareResult::LESS,
        },
        target: etcd::CompareTarget::MOD,
        key: compare.key.clone(),
        mod_revision: Some(revision.try_into().unwrap_or(i64::MAX)),
        ..etcd::Compare::default()
    }
}

impl KvApi {
    /// Puts a key with a lease. Returns the revision of the put, and the previous pair if requested.
    pub(super) fn put_leased<'a>(
        &'a self,
        call: &Call<'a>,
        session: Option<Session>,
        (put, lease): (Put, i64),
        conditions: &[Compare],
    ) -> impl Future<Output = Result<(u64, Option<KeyValue>), Problem>> + use<'a> {
        let put = etcd::PutRequest {
            key: put.key,
            value: put.value,
            lease,
            prev_kv: put.return_previous,
            ..etcd::PutRequest::default()
        };
        let identity = call.identity.clone().expect("a put asks for a scope");
        let etcd = etcd(call);
        let caller = Caller::of_identity(identity);
        let compare = conditions.iter().map(condition).collect();
        async move {
            holdfast_api::budget::admit_write(&self.backend.host, "kv", put.value.len() as u64)
                .await?;
            etcd.admit(&caller, Op::Put(&put))
                .await
                .map_err(to_problem)?;
            let txn = etcd::TxnRequest {
                compare,
                success: vec![put.into()],
                failure: Vec::new(),
            };
            let command = EtcdCommand::encode(&Principal::Node, &Action::Txn, &txn.encode_to_vec());
            let applied =
                Applied::decode(self.propose(session, command).await?).map_err(to_problem)?;
            let response = read::<etcd::TxnResponse>(&applied.response);
            let Some(step) = response
                .map_err(|error| unexpected(&error))?
                .responses
                .pop()
            else {
                return Err(precondition_failed().with("revision", applied.revision));
            };
            let previous = step.response_put.and_then(|put| put.prev_kv);
            let previous = previous.map(|pair| KeyValue {
                key: pair.key,
                value: pair.value,
                create_revision: pair.create_revision as u64,
                mod_revision: pair.mod_revision as u64,
                version: pair.version as u64,
            });
            Ok((applied.revision, previous))
        }
    }
}
