//! `BEGIN`, `COMMIT`, savepoints and `SET`.

use super::{Reply, Session};
use holdfast_columnar::sql::{Error, ErrorKind, Result, quote, statement::Control};

const MAX_SAVEPOINTS: usize = 100;

pub(super) fn aborted() -> Error {
    ErrorKind::Aborted.because("the transaction has failed: statements are refused until ROLLBACK")
}

impl Session {
    /// Refuses changes until the transaction ends.
    pub fn read_only(&mut self) {
        self.transaction().modes.is_read_only = true;
    }

    pub(super) async fn control(&mut self, control: &Control) -> Result<Reply> {
        let transaction = self.transaction();
        let find = |name: &str| {
            let found = transaction
                .savepoints
                .iter()
                .rposition(|(own, _)| own == name);
            found.ok_or_else(|| {
                ErrorKind::Invalid.because(format!("there is no savepoint {}", quote(name)))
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
                (transaction.draft, transaction.has_failed) =
                    (transaction.savepoints[at].1.clone(), false);
                "ROLLBACK"
            }
            _ if transaction.has_failed => return Err(aborted()),
            Control::Begin(modes) | Control::SetModes(modes) => {
                transaction.is_explicit |= matches!(control, Control::Begin(_));
                transaction.modes.is_read_only |= modes.is_read_only;
                transaction.modes.is_repeatable |= modes.is_repeatable;
                if matches!(control, Control::Begin(_)) {
                    "BEGIN"
                } else {
                    "SET"
                }
            }
            Control::Savepoint(_) if transaction.savepoints.len() == MAX_SAVEPOINTS => {
                return Err(ErrorKind::Limit.because(format!(
                    "a transaction may have at most {MAX_SAVEPOINTS} savepoints at a time"
                )));
            }
            Control::Savepoint(name) => {
                transaction
                    .savepoints
                    .push((name.clone(), transaction.draft.clone()));
                // Going back to it must not go back to a draft that has seen no tables.
                if !transaction.has_snapshot {
                    let snapshot = self.columns.snapshot(self.consistency).await?;
                    let transaction = self.transaction();
                    transaction
                        .savepoints
                        .iter_mut()
                        .map(|(_, draft)| draft)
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
            Control::Set(name, value) => {
                self.settings.set(name, value.as_deref())?;
                if value.is_some() { "SET" } else { "RESET" }
            }
            Control::Deallocate(name) => {
                if name.is_some() {
                    "DEALLOCATE"
                } else {
                    "DEALLOCATE ALL"
                }
            }
        };
        Ok(Reply::Done(tag, None))
    }
}
