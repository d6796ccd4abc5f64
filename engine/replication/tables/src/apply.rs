//! Applies one command of the log to the tables, with its idempotency key and audit entry.

use crate::{
    ApplyError, Change, Reader, Services, SqlError,
    call::{Batch, Call, Caller, Reply, ServiceCall},
    deferred,
    monitor::{Monitor, is_local},
    outbox,
    service::{AnyService, encode},
    services::BASE,
};
use bytes::Bytes;
use holdfast_host::{Probe, UnixTime, contained};
use holdfast_planted::planted;
use holdfast_replica::DiskCommand;
use holdfast_sqlite::rusqlite::params;
use std::{cell::Cell, collections::BTreeMap};

/// The retention period of an idempotency key, measured by the log's timestamps.
const IDEMPOTENCY_NANOS: u64 = 24 * 3600 * 1_000_000_000;
/// Maximum number of expired idempotency keys that one command deletes.
const FORGOTTEN_AT_ONCE: u32 = 8;
/// The number of entries that the audit log retains.
const AUDIT_ENTRIES: i64 = 1_000_000;
/// The last data version whose commands are not recorded in the tables' version.
const LAST_UNRECORDED_VERSION: u32 = 3;

/// Applies the deferred commands in order. Commands of a service that panics again stay deferred.
pub(crate) fn replay(services: &mut Services, reader: Reader<'_>) -> Result<(), SqlError> {
    let revoked = Cell::new(0);
    let mut first_applied = None;
    let mut index = 0;
    services.is_replaying = true;
    while let Some(command) = deferred::next(reader, index)? {
        index = command.index;
        if apply_one(services, reader, &command, &revoked)? != Reply::Deferred {
            deferred::remove(reader, index)?;
            first_applied.get_or_insert(index);
        }
    }
    services.is_replaying = false;
    first_applied.map_or(Ok(()), |first| deferred::finish(reader, first))
}

/// Applies one command atomically.
pub(crate) fn apply_one(
    services: &mut Services,
    reader: Reader<'_>,
    command: &DiskCommand,
    revoked: &Cell<u64>,
) -> Result<Reply, SqlError> {
    let Ok(call) = postcard::from_bytes::<Call>(&command.payload) else {
        return Ok(Reply::Unknown);
    };
    let service = deferred::service_of(&call).to_owned();
    if services.stopped.contains(&service) {
        // Another service's command may expire the idempotency key before this one is applied.
        for caller in call.callers() {
            if let Some(reply) = remembered(reader, caller)? {
                return Ok(reply);
            }
        }
        return Ok(Reply::Deferred);
    }

    reader.execute("SAVEPOINT command", [])?;
    let run = || {
        run_monitored(reader, services.probe(), |reader| {
            let call = call.clone();
            dispatch(&services.by_name, reader, call, command, revoked)
        })
    };
    // Offline commands such as `restore` have no supervisor, and must still open a database with deferred commands.
    let result = if services.supervisor.is_some() || services.is_replaying {
        contained(run).unwrap_or_else(|panic| {
            let index = command.index;
            services.stop(
                &service,
                &format!("entry {index} of `{service}` panicked: {panic}"),
            );
            Ok(ApplyResult::Undone(Reply::Deferred))
        })
    } else {
        run()
    };
    let (reply, keeps) = match result {
        Ok(ApplyResult::Done(reply)) => (reply, true),
        Ok(ApplyResult::Undone(reply)) => (reply, false),
        Err(error) if is_local(&error) => return Err(error),
        // This error is deterministic, because the statement and the tables are the same on every replica.
        Err(error) => (Reply::Failed(error.to_string()), false),
    };
    if keeps {
        services.changed.insert(service);
    } else {
        reader.execute("ROLLBACK TO command", [])?;
    }
    reader.execute("RELEASE command", [])?;
    Ok(reply)
}

/// Runs a command inside its savepoint. Returns a local error even if the command ignored it.
///
/// # Panics
/// Panics if the command ignores an error that a simulator has injected.
fn run_monitored(
    reader: Reader<'_>,
    probe: Option<&dyn Probe>,
    run: impl Fn(Reader<'_>) -> Result<ApplyResult, SqlError>,
) -> Result<ApplyResult, SqlError> {
    let mut attempt = 0;
    loop {
        let monitor = Monitor::new(probe, attempt);
        let result = run(reader.monitored_by(&monitor));
        let Some(failure) = monitor.failure() else {
            return result;
        };
        let error = result.err().filter(is_local);
        if !failure.is_injected {
            return Err(error.unwrap_or_else(|| failure.error()));
        }

        assert!(
            error.is_some() && !monitor.has_continued(),
            "a command ignored the I/O error of `{}`",
            failure.sql
        );
        reader.execute("ROLLBACK TO command", [])?;
        attempt += 1;
    }
}

/// The result of applying a command.
enum ApplyResult {
    /// The command's changes are kept.
    Done(Reply),
    /// The command's changes are rolled back.
    Undone(Reply),
}

fn dispatch(
    services: &BTreeMap<&'static str, Box<dyn AnyService>>,
    reader: Reader<'_>,
    call: Call,
    command: &DiskCommand,
    revoked: &Cell<u64>,
) -> Result<ApplyResult, SqlError> {
    let time = UnixTime::from_nanos(command.time);
    let change = |service: &'static str| Change::new(reader, service, command.index, time, revoked);
    let serve_call = |call: ServiceCall| match services.get_key_value(call.service.as_str()) {
        Some((&name, service)) => serve(change(name), name, &**service, call.caller, &call.command),
        None => Ok(ApplyResult::Undone(Reply::Unknown)),
    };
    match call {
        Call::Service(call) => serve_call(call),
        Call::Batch(calls) => {
            for call in calls {
                if let undone @ ApplyResult::Undone(_) = serve_call(call)? {
                    return Ok(undone);
                }
            }
            reader.need_version(Batch::SINCE)?;
            Ok(ApplyResult::Done(Reply::Done(Bytes::new())))
        }
        Call::RecordVersion(version) => {
            reader.need_version(version)?;
            Ok(ApplyResult::Done(Reply::Done(Bytes::new())))
        }
        Call::Acquire {
            service,
            holder,
            seen,
        } => outbox::acquire(reader, &service, holder, seen).map(ApplyResult::Done),
        Call::Renew { service, epoch } => {
            outbox::renew(reader, &service, epoch).map(ApplyResult::Done)
        }
        Call::Release { service, epoch } => {
            outbox::release(reader, &service, epoch).map(ApplyResult::Done)
        }
        Call::Settle {
            service,
            epoch,
            settled,
        } => {
            let Some((&name, service)) = services.get_key_value(service.as_str()) else {
                return Ok(ApplyResult::Undone(Reply::Unknown));
            };
            if !planted!("unfenced") && !outbox::is_current(reader, name, epoch)? {
                return Ok(ApplyResult::Done(Reply::Fenced));
            }
            let mut change = change(name);
            for settled in settled {
                outbox::settle(&mut change, &**service, settled)?;
            }
            Ok(ApplyResult::Done(Reply::Settled))
        }
        Call::Revive { id, caller } => {
            let revived = outbox::revive(reader, id)?;
            if let Some(caller) = caller {
                let mut change = change(BASE.name);
                change.concerns(format!("dead letter {id}"));
                let outcome = if revived { "done" } else { "no such letter" };
                audit(&change, &caller, BASE.name, outcome)?;
            }
            Ok(ApplyResult::Done(Reply::Done(encode(&revived).into())))
        }
        Call::Forget { ids } => {
            for id in ids {
                reader.execute("DELETE FROM outbox WHERE id = ?1", [id])?;
            }
            Ok(ApplyResult::Done(Reply::Settled))
        }
    }
}

/// Applies a service's command, records it under its idempotency key, and writes it to the audit log.
fn serve(
    mut change: Change<'_>,
    name: &'static str,
    service: &dyn AnyService,
    caller: Option<Caller>,
    command: &[u8],
) -> Result<ApplyResult, SqlError> {
    if let Some(caller) = &caller
        && let Some(reply) = remembered(*change, caller)?
    {
        tracing::debug!(
            service = name,
            operation = caller.operation,
            "retried command matched its idempotency key"
        );
        return Ok(ApplyResult::Undone(reply));
    }
    match service.apply(&mut change, command) {
        Ok(None) => Ok(ApplyResult::Undone(Reply::Unknown)),
        Ok(Some(outcome)) => {
            if service.since() > LAST_UNRECORDED_VERSION {
                change.need_version(service.since())?;
            }
            if let Some(caller) = &caller {
                remember(&change, caller, &outcome)?;
                audit(&change, caller, name, "done")?;
            }
            tracing::debug!(
                service = name,
                command = service.command_name(command),
                resource = change.resource(),
                index = change.index(),
                "command applied"
            );
            Ok(ApplyResult::Done(Reply::Done(outcome.into())))
        }
        Err(ApplyError::Rejected(rejection)) => {
            Ok(ApplyResult::Undone(Reply::Rejected(rejection.into())))
        }
        Err(ApplyError::Sql(error)) => Err(error),
    }
}

pub(crate) fn remembered(reader: Reader<'_>, caller: &Caller) -> Result<Option<Reply>, SqlError> {
    let Some(idempotency) = &caller.idempotency else {
        return Ok(None);
    };
    let known: Option<(i64, Vec<u8>)> = reader.first(
        "SELECT fingerprint, outcome FROM idempotency WHERE actor = ?1 AND key = ?2",
        params![caller.actor, idempotency.key],
        |row| Ok((row.get(0)?, row.get(1)?)),
    )?;
    Ok(known.map(|(fingerprint, outcome)| {
        if fingerprint.cast_unsigned() == idempotency.fingerprint {
            Reply::Replayed(outcome.into())
        } else {
            Reply::KeyReused
        }
    }))
}

fn remember(change: &Change<'_>, caller: &Caller, outcome: &[u8]) -> Result<(), SqlError> {
    let Some(idempotency) = &caller.idempotency else {
        return Ok(());
    };
    let now = change.time().as_nanos();
    change.execute(
        "DELETE FROM idempotency WHERE (actor, key) IN (
            SELECT actor, key FROM idempotency WHERE time < ?1 ORDER BY time LIMIT ?2)",
        params![
            now.saturating_sub(IDEMPOTENCY_NANOS).cast_signed(),
            FORGOTTEN_AT_ONCE
        ],
    )?;
    change.execute(
        "INSERT INTO idempotency (actor, key, fingerprint, outcome, time) VALUES (?1, ?2, ?3, ?4, ?5)",
        params![
            caller.actor,
            idempotency.key,
            idempotency.fingerprint.cast_signed(),
            outcome,
            now.cast_signed()
        ],
    )?;
    Ok(())
}

fn audit(
    change: &Change<'_>,
    caller: &Caller,
    service: &str,
    outcome: &str,
) -> Result<(), SqlError> {
    let id = change.insert(
        "INSERT INTO audit (log_index, time, actor, service, operation, resource, outcome)
         VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7)",
        params![
            change.index().cast_signed(),
            change.time().as_nanos().cast_signed(),
            caller.actor,
            service,
            caller.operation,
            change.resource(),
            outcome
        ],
    )?;
    change.execute("DELETE FROM audit WHERE id <= ?1", [id - AUDIT_ENTRIES])?;
    Ok(())
}
