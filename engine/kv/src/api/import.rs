//! The operation behind `engine kv migrate`.

use super::{
    leases::{lease_id, to_problem},
    types::{Key, KeyValue},
};
use crate::etcd::{
    Etcd,
    command::Action,
    serve::{Caller, MAX_TTL},
};
use holdfast_api::{
    HandlerResult, Problem, ProblemKind as P, RequestContext, Scope,
    backend::COMMAND,
    operations,
    table::{Operation, Reply},
};
use holdfast_etcd::{Code, messages as etcd};
use holdfast_tables::{ApplyError, Change, Schema, TableService};
use http::Method;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The table service whose command records that the log needs data version 26.
pub(super) struct Imports;

impl TableService for Imports {
    type Command = ();
    type Outcome = ();
    type Rejection = ();

    const SCHEMA: Schema = Schema {
        name: "kv-import",
        migrations: &[],
    };
    const SINCE: u32 = 26;

    fn apply(&self, _: &mut Change<'_>, (): ()) -> Result<(), ApplyError<()>> {
        Ok(())
    }
}

/// A key of another store.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ImportedKey {
    /// The key, its value and its revisions.
    pub pair: KeyValue,
    /// The ID of its lease, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lease: Option<String>,
}

impl From<&etcd::KeyValue> for ImportedKey {
    fn from(kv: &etcd::KeyValue) -> ImportedKey {
        let pair = KeyValue {
            key: Key(kv.key.clone()),
            value: Some(kv.value.clone().into()),
            create_revision: kv.create_revision as u64,
            mod_revision: kv.mod_revision as u64,
            version: kv.version as u64,
        };
        let lease = (kv.lease != 0).then(|| format!("{:x}", kv.lease));
        ImportedKey { pair, lease }
    }
}

/// A part of another store.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "KeyImport")]
#[serde(deny_unknown_fields)]
pub struct ImportRequest {
    /// The revision that the store must have.
    pub after: u64,
    /// The revision that it has afterwards.
    pub revision: u64,
    /// The leases to grant or renew: the TTL in seconds, by lease ID.
    #[serde(default)]
    pub leases: std::collections::BTreeMap<String, u64>,
    /// New keys that were last modified between the two revisions, in that order.
    #[serde(default)]
    pub keys: Vec<ImportedKey>,
}

/// The result of an import.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "KeyImportResult")]
pub struct ImportReply {
    /// The store's revision.
    pub revision: u64,
}

operations! {
    /// Adds keys with their original revisions and leases.
    Import: ImportRequest => ImportReply, at "/v1/kv/import", by import,
        Operation::change::<Self>(
            Method::POST,
            "kvImport",
            Scope::ADMIN,
            "Add keys of another store with their revisions and leases, and compact all history",
            Reply::json::<ImportReply>("The keys are stored. Repeating the request changes nothing."),
        )
        .taking(&[])
        .with_errors(&[&[P::NotFound, P::QuotaReached, P::WrongStatus, P::OutcomeUnknown], COMMAND])
        .with_body::<Self>("The keys and leases.");
}

fn to_etcd(key: ImportedKey) -> Result<etcd::KeyValue, Problem> {
    let ImportedKey { pair, lease } = key;
    let value = pair
        .value
        .ok_or_else(|| Problem::bad_request("a key has no value"))?;
    Ok(etcd::KeyValue {
        key: pair.key.0,
        create_revision: pair.create_revision.cast_signed(),
        mod_revision: pair.mod_revision.cast_signed(),
        version: pair.version.cast_signed(),
        value: value.0,
        lease: lease.map_or(Ok(0), |id| lease_id(&id))?,
    })
}

async fn import(context: RequestContext<'_>, request: ImportRequest) -> HandlerResult<ImportReply> {
    let lease = |(id, ttl): (&String, &u64)| {
        if (1..=MAX_TTL as u64).contains(ttl) {
            Ok((lease_id(id)?, *ttl))
        } else {
            Err(Problem::bad_request(format!("lease {id:.20}: invalid TTL")))
        }
    };
    let action = Action::Import {
        after: request.after,
        revision: request.revision,
        leases: request.leases.iter().map(lease).collect::<Result<_, _>>()?,
    };
    let kvs = request.keys.into_iter().map(to_etcd);
    let kvs = kvs.collect::<Result<_, _>>()?;

    let recorded = context.backend.tables.propose::<Imports>(None, &()).await;
    recorded.map_err(|error| Problem::new(P::Unavailable, error.to_string()))?;
    let etcd: &Etcd = context.parts.get().expect("the node brings it");
    let caller = Caller::of_identity(holdfast_api::auth::Identity::of_the_node());
    let revision = etcd.import(&caller, action, kvs).await;
    let revision = revision.map_err(|error| match error.code {
        Code::FailedPrecondition => Problem::new(P::WrongStatus, error.text),
        _ => to_problem(error),
    })?;
    Ok(ImportReply { revision }.into())
}
