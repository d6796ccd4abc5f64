//! `BEGIN`, `COMMIT`, savepoints and `SET`.

use super::{Reply, Savepoint, Session, Transaction};
use holdfast_sql::{
    Error, ErrorKind, Result, quote,
    statement::{Assignment, Control},
};

const MAX_SAVEPOINTS: usize = 100;

pub(super) fn aborted() -> Error {
    ErrorKind::Aborted.because("the transaction is aborted: statements are rejected until ROLLBACK")
}

impl Transaction {
    fn assign(&mut self, assignments: &[Assignment]) -> Result<()> {
        self.assign_all(assignments.iter().map(|assignment| {
            (
                &*assignment.name,
                assignment.value.as_deref(),
                assignment.is_local,
            )
        }))
    }

    /// Sets each name to a value, for the session or only locally.
    pub(super) fn assign_all<'a>(
        &mut self,
        assignments: impl Iterator<Item = (&'a str, Option<&'a str>, bool)>,
    ) -> Result<()> {
        let mut settings = self.settings.clone();
        for (name, value, is_local) in assignments {
            if is_local {
                settings.set_local(name, value)?;
            } else {
                settings.set(name, value)?;
            }
        }

        let before = self.settings.modes();
        let after = settings.modes();
        if self.has_snapshot
            && (before.is_repeatable != after.is_repeatable
                || before.is_read_only && !after.is_read_only)
        {
            return Err(ErrorKind::Invalid.because("the isolation level and READ WRITE must be set before the transaction's first query"));
        }
        self.settings = settings;
        Ok(())
    }
}

impl Session {
    /// Returns an error if the transaction has failed.
    pub fn check_usable(&self) -> Result<()> {
        if self.status() == b'E' {
            Err(aborted())
        } else {
            Ok(())
        }
    }

    /// Rejects all writes from now on.
    pub fn read_only(&mut self) {
        self.is_read_only = true;
    }

    pub(super) async fn control(
        &mut self,
        control: &Control,
        assignments: &[Assignment],
    ) -> Result<Reply> {
        let transaction = self.transaction();
        let find = |name: &str| {
            let found = transaction
                .savepoints
                .iter()
                .rposition(|savepoint| savepoint.name == name);
            found.ok_or_else(|| {
                ErrorKind::Invalid.because(format!("savepoint {} does not exist", quote(name)))
            })
        };
        let tag = match control {
            Control::Commit | Control::Rollback => match self
                .transaction
                .take()
                .filter(|transaction| *control == Control::Commit && !transaction.has_failed)
            {
                Some(transaction) => self.commit(transaction).await.map(|()| "COMMIT")?,
                None => "ROLLBACK",
            },
            Control::RollbackTo(name) => {
                let at = find(name)?;
                transaction.savepoints.truncate(at + 1);
                transaction.draft = transaction.savepoints[at].draft.clone();
                transaction.settings = transaction.savepoints[at].settings.clone();
                transaction.temporary = transaction.savepoints[at].temporary.clone();
                transaction.has_failed = false;
                "ROLLBACK"
            }
            _ if transaction.has_failed => return Err(aborted()),
            Control::Begin(_) => {
                transaction.assign(assignments)?;
                transaction.is_explicit = true;
                "BEGIN"
            }
            Control::Savepoint(_) if transaction.savepoints.len() == MAX_SAVEPOINTS => {
                return Err(ErrorKind::Limit.because(format!(
                    "a transaction can have at most {MAX_SAVEPOINTS} active savepoints"
                )));
            }
            Control::Savepoint(name) => {
                transaction.savepoints.push(Savepoint {
                    name: name.clone(),
                    draft: transaction.draft.clone(),
                    temporary: transaction.temporary.clone(),
                    settings: transaction.settings.clone(),
                });
                // Take the snapshot now, so that rolling back to the savepoint does not restore a draft with an empty
                // catalog.
                if !transaction.has_snapshot {
                    let snapshot = self.columns.snapshot(self.consistency).await?;
                    let transaction = self.transaction();
                    transaction
                        .savepoints
                        .iter_mut()
                        .map(|savepoint| &mut savepoint.draft)
                        .chain([&mut transaction.draft])
                        .for_each(|draft| draft.refresh(snapshot.clone()));
                    transaction.has_snapshot = true;
                }
                "SAVEPOINT"
            }
            Control::Release(name) => {
                let at = find(name)?;
                transaction.savepoints.truncate(at);
                "RELEASE"
            }
            Control::Set(_, None) => transaction.assign(assignments).map(|()| "RESET")?,
            Control::Set(..) | Control::SetModes(_) => {
                transaction.assign(assignments).map(|()| "SET")?
            }
            Control::Deallocate(Some(_)) => "DEALLOCATE",
            Control::Deallocate(None) if assignments.is_empty() => "DEALLOCATE ALL",
            Control::Deallocate(None) => {
                transaction.temporary = Default::default();
                transaction.assign(assignments).map(|()| "DISCARD ALL")?
            }
        };
        Ok(Reply::Done(tag, None))
    }
}
