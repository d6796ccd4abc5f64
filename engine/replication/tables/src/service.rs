use crate::{Change, Effect, SqlError, variant::variant_name};
use holdfast_sqlite::Schema;
use serde::{Serialize, de::DeserializeOwned};

/// A service that keeps its state in SQL tables.
///
/// It consists of a schema, a command type, and a function that applies a command to the tables. The inputs of `apply`
/// are the same on every replica, and it must be a pure function of the tables and the command. Time and ids come from
/// the [`Change`], any other randomness must be part of the command, and external effects go through the outbox.
pub trait TableService: Send + Sync + 'static {
    /// The type of client commands.
    type Command: Serialize + DeserializeOwned + Send + Sync + 'static;
    /// The result of a successful command.
    type Outcome: Serialize + DeserializeOwned + Send + 'static;
    /// The error of a rejected command. A rejected command has no effect.
    type Rejection: Serialize + DeserializeOwned + Send + 'static;

    /// The service's tables and its name, which must never change.
    const SCHEMA: Schema;
    /// The [data version](holdfast_replica::DATA_VERSION) that introduced the service. Older versions ignore its
    /// commands, so none are proposed while any member may be running an older version.
    const SINCE: u32 = 2;

    /// Applies a command.
    fn apply(
        &self,
        change: &mut Change<'_>,
        command: Self::Command,
    ) -> Result<Self::Outcome, ApplyError<Self::Rejection>>;

    /// Handles the result of an external effect. Called once per outbox row, which is then deleted.
    fn on_effect_done(
        &self,
        _change: &mut Change<'_>,
        _effect: Effect,
        _result: &[u8],
    ) -> Result<(), SqlError> {
        unreachable!("a service that enqueues external effects must implement `on_effect_done`")
    }

    /// Handles an external effect that failed permanently. Its row is now a dead letter.
    fn on_dead_letter(
        &self,
        _change: &mut Change<'_>,
        _effect: Effect,
        _reason: &str,
    ) -> Result<(), SqlError> {
        Ok(())
    }

    /// Called when the tables have been restored from a backup, so they have no record of external effects performed
    /// since. No replica uses the tables yet.
    fn restored(&self, _change: &mut Change<'_>) -> Result<(), SqlError> {
        Ok(())
    }

    /// Called after [`restored`](Self::restored) if the cluster's time has moved back to that of the change. Corrects the
    /// stored times that would block new work, and returns the number of changed records of each kind.
    fn reset_time(&self, _change: &mut Change<'_>) -> Result<Vec<(&'static str, usize)>, SqlError> {
        Ok(Vec::new())
    }
}

/// An error from applying a command.
#[derive(Debug)]
pub enum ApplyError<R> {
    /// The service rejected the command.
    Rejected(R),
    /// An SQL statement failed, because of a bug in the service or a local failure such as an I/O error.
    Sql(SqlError),
}

impl<R> From<SqlError> for ApplyError<R> {
    fn from(error: SqlError) -> Self {
        ApplyError::Sql(error)
    }
}

/// A type-erased [`TableService`].
pub(crate) trait AnyService: Send + Sync + 'static {
    fn schema(&self) -> Schema;
    fn since(&self) -> u32;
    /// Returns the variant of an encoded command for log messages, if the command type is an enum.
    fn command_name(&self, command: &[u8]) -> Option<&'static str>;
    /// Returns the encoded outcome or rejection, or `None` if the command does not decode.
    fn apply(
        &self,
        change: &mut Change<'_>,
        command: &[u8],
    ) -> Result<Option<Vec<u8>>, ApplyError<Vec<u8>>>;
    fn on_effect_done(
        &self,
        change: &mut Change<'_>,
        effect: Effect,
        result: &[u8],
    ) -> Result<(), SqlError>;
    fn on_dead_letter(
        &self,
        change: &mut Change<'_>,
        effect: Effect,
        reason: &str,
    ) -> Result<(), SqlError>;
    fn restored(&self, change: &mut Change<'_>) -> Result<(), SqlError>;
    fn reset_time(&self, change: &mut Change<'_>) -> Result<Vec<(&'static str, usize)>, SqlError>;
}

impl<V: TableService> AnyService for V {
    fn schema(&self) -> Schema {
        V::SCHEMA
    }

    fn since(&self) -> u32 {
        V::SINCE
    }

    fn command_name(&self, command: &[u8]) -> Option<&'static str> {
        variant_name::<V::Command>(command)
    }

    fn apply(
        &self,
        change: &mut Change<'_>,
        command: &[u8],
    ) -> Result<Option<Vec<u8>>, ApplyError<Vec<u8>>> {
        let Ok(command) = postcard::from_bytes(command) else {
            return Ok(None);
        };
        match TableService::apply(self, change, command) {
            Ok(outcome) => Ok(Some(encode(&outcome))),
            Err(ApplyError::Rejected(rejection)) => Err(ApplyError::Rejected(encode(&rejection))),
            Err(ApplyError::Sql(error)) => Err(ApplyError::Sql(error)),
        }
    }

    fn on_effect_done(
        &self,
        change: &mut Change<'_>,
        effect: Effect,
        result: &[u8],
    ) -> Result<(), SqlError> {
        TableService::on_effect_done(self, change, effect, result)
    }

    fn on_dead_letter(
        &self,
        change: &mut Change<'_>,
        effect: Effect,
        reason: &str,
    ) -> Result<(), SqlError> {
        TableService::on_dead_letter(self, change, effect, reason)
    }

    fn restored(&self, change: &mut Change<'_>) -> Result<(), SqlError> {
        TableService::restored(self, change)
    }

    fn reset_time(&self, change: &mut Change<'_>) -> Result<Vec<(&'static str, usize)>, SqlError> {
        TableService::reset_time(self, change)
    }
}

/// Encodes a value with postcard. The value's type must always encode successfully.
pub(crate) fn encode(value: &impl Serialize) -> Vec<u8> {
    postcard::to_vec(value).expect("plain data encodes")
}
