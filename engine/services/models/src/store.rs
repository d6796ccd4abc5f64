//! A node's access to the model tables and blobs.

use crate::names::no_model;
use bytes::Bytes;
use holdfast_api::{Backend, Consistency, LateGroup, Problem, ProblemKind};
use holdfast_models_state::{
    apply::{Command, Models, Order},
    record::{Blob, Changed, Model, Version},
};
use holdfast_tables::{Caller, Reader, SqlError, params};
use std::sync::Arc;

/// A handle to the Raft group, usable from any node.
pub(crate) struct Store {
    pub group: LateGroup,
    pub backend: Arc<Backend>,
    pub part_bytes: usize,
}

impl Store {
    /// Reads the tables. Until the first model is added they do not exist, and the default value is returned.
    pub async fn read<T: Default + Send + 'static>(
        &self,
        consistency: Consistency,
        read: impl FnOnce(Reader<'_>) -> Result<T, SqlError> + Clone + Send + 'static,
    ) -> Result<T, Problem> {
        self.group
            .read_tables(&self.backend, consistency, read)
            .await
    }

    /// Reads a model linearizably, even if it is deleted.
    pub async fn model(&self, name: &str) -> Result<Model, Problem> {
        let owned_name = name.to_owned();
        let read = self.read(Consistency::Linearizable, move |reader| {
            Model::find(reader, &owned_name)
        });
        read.await?.ok_or_else(|| no_model(name))
    }

    /// Reads a version from the local replica.
    pub async fn version(&self, name: &str, number: u64) -> Result<Version, Problem> {
        let owned_name = name.to_owned();
        let read = self.read(Consistency::Stale, move |reader| {
            Version::find(reader, &owned_name, number)
        });
        read.await?.ok_or_else(|| {
            let detail = format!("version {number} of `{name}` was deleted");
            Problem::new(ProblemKind::NotFound, detail)
        })
    }

    /// Replicates a command that has no outcome.
    pub async fn propose(&self, command: &Command) -> Result<(), Problem> {
        let proposed = self
            .group
            .propose_to::<Models>(&self.backend, None, command);
        Ok(proposed.await?.outcome.map(drop)?)
    }

    /// Replicates an order. Also returns whether an earlier request with the same idempotency key had already applied
    /// it.
    pub async fn order(
        &self,
        caller: Option<Caller>,
        name: &str,
        order: &Order,
    ) -> Result<(Changed, bool), Problem> {
        // An order for a model that cannot exist yet must not bootstrap the group.
        if !matches!(order, Order::Publish { .. }) && !self.group.creator.is_founded().await? {
            return Err(no_model(name));
        }
        let identity = caller
            .as_ref()
            .map(|caller| (caller.actor.clone(), caller.operation.clone()));
        let command = Command::Order {
            name: name.to_owned(),
            order: serde_json::to_string(order).expect("an order encodes"),
        };
        let proposed = self
            .group
            .propose_to::<Models>(&self.backend, caller, &command)
            .await?;
        let changed: Changed =
            serde_json::from_str(&proposed.outcome?).expect("an order has an outcome");
        let (actor, operation) = identity.unwrap_or_default();
        tracing::info!(
            actor,
            operation,
            revision = changed.model.revision,
            "{}",
            changed.done
        );
        Ok((changed, proposed.replayed))
    }

    /// Stores a blob. Existing parts are rewritten, which repairs a replica's corrupt copy.
    pub async fn put(&self, blob: &Blob, bytes: &Bytes) -> Result<(), Problem> {
        for start in (0..bytes.len()).step_by(self.part_bytes) {
            let part = Command::Part {
                hash: blob.sha256.clone(),
                start: start as u64,
                bytes: bytes.slice(start..bytes.len().min(start + self.part_bytes)),
            };
            self.propose(&part).await?;
        }
        Ok(())
    }

    /// Reads a blob from this replica, and verifies its hash. Returns `None` if it is corrupt.
    pub async fn get(&self, blob: &Blob) -> Result<Option<Vec<u8>>, Problem> {
        let mut all = Vec::with_capacity(blob.bytes as usize);
        let absent = || {
            let detail = format!(
                "the file with SHA-256 {} is not available on this node",
                blob.sha256
            );
            Problem::new(ProblemKind::Unavailable, detail)
        };
        while (all.len() as u64) < blob.bytes {
            let hash = blob.sha256.clone();
            let start = all.len() as i64;
            let part = self.read(Consistency::Stale, move |reader| {
                let sql = "SELECT bytes FROM model_blobs WHERE hash = ?1 AND start = ?2";
                reader.first(sql, params![hash, start], |row| row.get::<_, Vec<u8>>(0))
            });
            all.extend(part.await?.ok_or_else(absent)?);
        }
        let hashed = self.backend.host.blocking(move |_| (Blob::of(&all), all));
        let (found, all) = hashed.await;
        Ok((found == *blob).then_some(all))
    }
}
