//! Prevents restored tables from resending payouts that were sent after the backup was taken.

use super::ApplyContext;
use crate::{
    fact::About,
    ids,
    interlock::DAY,
    store::{self, kind},
    types::{FileState, Status, time},
};
use holdfast_tables::SqlError;

/// The number of ACH trace numbers that a restore skips, since some may have been assigned after the backup.
const SKIPPED_TRACES: i64 = 1_000_000;
/// The maximum number of days a file is sent ahead of its banking day, such as before a long weekend.
const DAYS_AHEAD: i64 = 5;

impl ApplyContext<'_, '_> {
    /// Pauses payouts and marks unsent files as in doubt. None of them is delivered until an operator resolves it.
    pub(super) fn restored(&mut self) -> Result<(), SqlError> {
        self.control.is_restored = true;
        self.control.was_restored = true;
        self.control.traces += SKIPPED_TRACES;
        // Any of these may have been sent after the backup. `Staged` says that the bank may have the file.
        for state in [FileState::Cut, FileState::Written] {
            for mut file in store::files_in(self.tables(), state, 0, i64::MAX)? {
                self.set_state(&mut file, FileState::Staged)?;
            }
        }
        Ok(())
    }

    /// Resumes sending. After a restore, payouts that may have been sent since the backup need an approval first.
    pub(super) fn resume(&mut self) -> Result<(), SqlError> {
        self.control.is_paused = false;
        self.now = self.clock;
        // Resuming is the operator's confirmation of this clock. Otherwise a suspect clock would keep the pause.
        self.control.seen = self.control.seen.map(|_| self.clock);
        if !std::mem::take(&mut self.control.is_restored) {
            return Ok(());
        }
        let sql = "UPDATE payouts_attempts SET needs = 1, status = min(status, ?3), since = ?2, more = json_remove(more, '$.approvals') \
                   WHERE due IS NOT NULL AND status <= ?4 AND needs = 0 AND earliest <= ?1";
        let values = [
            self.now / DAY + DAYS_AHEAD,
            self.now,
            Status::AwaitingApproval as i64,
            Status::Approved as i64,
        ];
        match self.change.execute(sql, values)? {
            0 => Ok(()),
            on_hold => self.record_finding(format!(
                "{on_hold} payouts may have left after the restored backup was taken. Since {} they await an approval: approve those that the \
                 bank does not have",
                time(self.now)
            )),
        }
    }

    /// Records an attempt that the bank reported but the tables lack, since a client or a retry may recreate it.
    pub(super) fn note_forgotten(&self, about: &About) -> Result<(), SqlError> {
        let name = match about {
            _ if !self.control.was_restored => None,
            About {
                ach: Some(entry),
                amount: Some(amount),
                ..
            } => ids::ach_name(&entry.id, *amount),
            About {
                end_to_end: Some(end),
                ..
            } => ids::split_end_to_end(end).map(|(code, number)| ids::end_to_end(&code, number)),
            _ => None,
        };
        name.map_or(Ok(()), |name| {
            store::write_note(self.change, kind::FORGOTTEN, &name, &true)
        })
    }

    /// Returns true, and records a finding, if the bank already received the attempt that is about to be created.
    pub(super) fn was_forgotten(
        &mut self,
        code: &str,
        attempt: i64,
        amount: i64,
    ) -> Result<bool, SqlError> {
        if !self.control.was_restored {
            return Ok(false);
        }
        let end = ids::end_to_end(code, attempt);
        for name in [
            Some(end.clone()),
            ids::ach_name(&ids::ach_id(code, attempt), amount),
        ]
        .into_iter()
        .flatten()
        {
            if store::note::<bool>(self.tables(), kind::FORGOTTEN, &name)?.is_some() {
                self.record_finding(format!("the bank has had {end} before the restore, so it awaits an approval. `resolve` it as settled, or cancel it"))?;
                return Ok(true);
            }
        }
        Ok(false)
    }
}
