//! Applies commands, as pure functions of the tables and the command.

mod accounts;
mod batches;
mod import;
mod matching;
mod review;
mod split;

use crate::{
    Account, Command, EXTENDED_SINCE, Imported, Operation, Row,
    command::Extension,
    participant::{Context, Participant},
};
use holdfast_tables::{
    Change, Migration, Reader, Schema, SqlError, params,
    rejection::{Applied, invalid},
};
use std::collections::BTreeMap;

/// The number of days by which two formats may date one line differently.
pub const MAX_SHIFT: i64 = 4;

/// The tables of the bank book.
pub const SCHEMA: Schema = Schema {
    name: "bank",
    migrations: &[Migration {
        number: 1,
        name: "bank",
        sql: include_str!("../schema/001-bank.sql"),
    }],
};

/// Applies a command. Each new line is offered to the participants in order, until one claims it.
pub fn apply(
    change: &mut Change<'_>,
    participants: &[Box<dyn Participant>],
    command: Command,
) -> Applied<Vec<Imported>> {
    let mut context = ApplyContext {
        change,
        participants,
        now: command.now,
        data: &command.data,
        is_legacy: true,
    };
    match command.data.get(SCHEMA.name) {
        None => context.apply(command.operation),
        Some(extension) => {
            let extension = serde_json::from_str(extension)
                .map_err(|error| invalid(format!("the command is malformed: {error}")))?;
            context.apply_extended(extension, command.operation)
        }
    }
}

/// The state for applying one command.
struct ApplyContext<'a, 'b> {
    change: &'a mut Change<'b>,
    participants: &'a [Box<dyn Participant>],
    now: u64,
    data: &'a BTreeMap<String, String>,
    /// Whether the command lacks an [`Extension`]. Such a command matches lines as before data version 30, so that old logs
    /// replay to their old results.
    is_legacy: bool,
}

impl<'a, 'b> ApplyContext<'a, 'b> {
    fn tables(&self) -> Reader<'b> {
        **self.change
    }

    fn participant(&self, name: &str) -> Applied<&'a dyn Participant> {
        let mut participants = self.participants.iter();
        let found = participants.find(|participant| participant.name() == name);
        let found = found.ok_or_else(|| invalid(format!("this build has no service `{name}`")))?;
        Ok(&**found)
    }

    /// Runs a participant's part of the command.
    fn delegate<T>(
        &mut self,
        participant: &dyn Participant,
        account: &Account,
        part: impl FnOnce(&mut Change<'b>, &Context<'_>) -> T,
    ) -> T {
        let context = Context {
            now: self.now,
            data: self.data.get(participant.name()).map_or("", String::as_str),
            account,
            is_legacy: self.is_legacy,
        };
        self.change
            .delegate(participant.name(), |change| part(change, &context))
    }

    fn apply(&mut self, operation: Operation) -> Applied<Vec<Imported>> {
        match operation {
            Operation::SetAccount {
                id,
                number,
                currency,
                layout,
            } => self.set_account(&id, number, currency, layout),
            Operation::Prepare(accounts) => self.prepare(&accounts),
            Operation::Import {
                account,
                file,
                lines,
                balances,
            } => self.import(&account, file, lines, &balances),
            Operation::Assign { line, target } => self.review(&line, |context, account, row| {
                context.assign(account, row, target)
            }),
            Operation::Unmatch { line } => self.review(&line, Self::unmatch),
            Operation::Dismiss { line, service } => self.review(&line, |context, account, row| {
                context.dismiss(account, row, &service)
            }),
            Operation::Discard { line } => self.review(&line, |_, _, row| review::discard(row)),
            Operation::Rematch { line } => self.review(&line, Self::rematch),
            Operation::RematchRecent { service } => self.rematch_recent(&service),
            Operation::Booked(results) => Ok(self.record_bookings(results)?),
            Operation::BookAgain => {
                let sql = "UPDATE bank_entries SET is_booked = 0, error = NULL";
                self.change.execute(sql, [])?;
                Ok(Vec::new())
            }
        }
    }

    fn apply_extended(
        &mut self,
        extension: Extension,
        operation: Operation,
    ) -> Applied<Vec<Imported>> {
        self.change.require_version(EXTENDED_SINCE)?;
        self.is_legacy = false;
        match extension {
            Extension::Matching => self.apply(operation),
            Extension::Split { line, split } => self.review(&line, |context, account, row| {
                context.split(account, row, split)
            }),
            Extension::RematchWaiting(lines) => self.rematch_waiting(&lines),
            Extension::Batches {
                account,
                file,
                batches,
            } => self.record_batches(&account, file, batches),
        }
    }

    fn record_bookings(
        &self,
        results: Vec<(i64, Option<String>)>,
    ) -> Result<Vec<Imported>, SqlError> {
        for (sequence, error) in results {
            let sql = "UPDATE bank_entries SET is_booked = ?2 IS NULL, error = ?2
                       WHERE sequence = ?1 AND NOT is_booked";
            self.change.execute(sql, params![sequence, error])?;
        }
        Ok(Vec::new())
    }
}

/// Describes a line that the command has changed.
fn changed(row: &Row) -> Imported {
    Imported {
        row_id: row.row_id,
        is_open: row.state.is_open(),
        ..Imported::CHANGE
    }
}
