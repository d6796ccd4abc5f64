//! Transactions and their expected effects on the model.

use super::{
    fast::{Process, World},
    model::{COLUMNS, Filter, Row, State, add_column, draw_value, name, run_query},
};
use holdfast_columnar::{Command, Done, Draft, Inserted, Key, Packer, Schema, Step};
use holdfast_replica_harness::machine::{Machine, Stop};
use holdfast_sql::{Batch, ErrorKind, Name, Value};
use holdfast_worker::step_log::abbreviate;

/// The time for which an idempotency key is kept.
const DAY_NS: u64 = 86_400_000_000_000;

/// The effect of a step on the model.
enum Effect {
    Insert(Vec<Row>),
    Delete(Vec<i128>),
    Alter(Value),
}

pub(super) struct Writer {
    /// The transaction's number in descriptions.
    number: u64,
    draft: Draft,
    /// The version at which the transaction began, and that state with its own changes applied.
    base: u64,
    own: State,
    effects: Vec<Effect>,
}

/// Applies an effect. Returns false if a row to be deleted no longer exists.
fn apply(state: &mut State, effect: &Effect) -> bool {
    match effect {
        Effect::Insert(rows) => state
            .rows
            .extend(rows.iter().map(|row| (row[0].int(), row.clone()))),
        Effect::Delete(ids) => return ids.iter().all(|id| state.rows.remove(id).is_some()),
        Effect::Alter(missing) => state.alter(missing),
    }
    true
}

impl World {
    /// Runs one step of a new or open transaction, and sometimes commits it.
    pub(super) fn write(&mut self, process: &mut Process) -> Result<(), Stop> {
        let slot = self.machine.rng.range(0, 3) as usize;
        let commits = self.machine.rng.chance(0.5);
        let should_fail = self.machine.rng.chance(0.05);
        let mut writer = if let Some(writer) = process.writers[slot].take() {
            writer
        } else {
            self.transactions += 1;
            Writer {
                number: self.transactions,
                draft: Draft::new(process.tables.store.catalog().clone()),
                base: self.newest(),
                own: self.history[self.newest() as usize].clone(),
                effects: Vec::new(),
            }
        };

        let effect = match self.machine.rng.range(0, 40) {
            ..22 => self.insert(&mut writer, process)?,
            22..39 => self.delete(&mut writer)?,
            _ => self.alter(&mut writer)?,
        };
        apply(&mut writer.own, &effect);
        writer.effects.push(effect);

        if commits && !writer.draft.is_empty() {
            let extra_step = should_fail.then(|| Step::Drop(Name::new(Name::PUBLIC, "none")));
            return self.commit(writer, extra_step, process);
        }
        process.writers[slot] = Some(writer);
        Ok(())
    }

    fn insert(&mut self, writer: &mut Writer, process: &mut Process) -> Result<Effect, Stop> {
        let Machine { rng, log, .. } = &mut self.machine;
        let width = writer.own.width;
        let is_inline = rng.chance(0.7);
        let ids = self.next_id..self.next_id + rng.magnitude(1, 40) as i64;
        self.next_id = ids.end;
        log.call(|| format!("transaction {}: insert ids {ids:?}", writer.number));
        let rows: Vec<Row> = ids
            .map(|id| {
                [id.into()]
                    .into_iter()
                    .chain((1..width).map(|column| draw_value(rng, column)))
                    .collect()
            })
            .collect();
        if is_inline {
            writer
                .draft
                .step(Step::Insert(name(), Inserted::Rows(rows.clone())))?;
            return Ok(Effect::Insert(rows));
        }
        let mut packer = Packer::new(
            writer.draft.catalog().find(&name())?.1.schema().clone(),
            self.options.sizes,
        );
        let file = packer
            .push(Batch::of(COLUMNS[..width].iter().map(|(_, ty)| *ty), &rows))?
            .or(packer.file()?)
            .expect("there are rows");
        let upload = rng.bits().into();
        let length = rng.range(200, 2000) as usize;
        for (number, chunk) in file.chunks(length).enumerate() {
            let chunk = Command::Upload {
                upload,
                offset: (number * length) as u64,
                bytes: chunk.to_vec(),
                ends_file: (number + 1) * length >= file.len(),
            };
            self.propose(&chunk, process)??;
            if self.machine.rng.chance(0.2) {
                self.machine
                    .log
                    .result(|| format!("chunk {number} sent twice"));
                self.propose(&chunk, process)??;
            }
        }
        self.machine.log.result(|| "uploaded as a file".to_owned());
        self.machine.note("uploaded");
        writer
            .draft
            .insert_files(&name(), upload, process.tables.store.uploaded(upload))?;
        Ok(Effect::Insert(rows))
    }

    fn delete(&mut self, writer: &mut Writer) -> Result<Effect, Stop> {
        let filter = Filter::draw(&mut self.machine.rng);
        let table = writer
            .draft
            .catalog()
            .find(&name())?
            .1
            .view(&name(), None)?;
        let log = &mut self.machine.log;
        log.call(|| format!("transaction {}: delete some matching rows", writer.number));
        self.check_query(&table, &writer.own, &filter)?;
        let (mut found, _) = run_query(&mut self.machine.disk, &table, &filter.sql("id, _row"))?;
        found.drain(
            ..found
                .len()
                .saturating_sub(self.machine.rng.magnitude(1, 60) as usize),
        );
        let ids = found.iter().map(|row| row[0].int().to_string());
        self.machine
            .log
            .result(|| format!("deleted ids {}", abbreviate(ids)));
        if !found.is_empty() {
            writer.draft.step(Step::Delete(
                name(),
                found
                    .iter()
                    .map(|row| row[1].int() as u64)
                    .map(|row| row..row + 1)
                    .collect(),
            ))?;
        }
        Ok(Effect::Delete(
            found.iter().map(|row| row[0].int()).collect(),
        ))
    }

    fn alter(&mut self, writer: &mut Writer) -> Result<Effect, Stop> {
        let mut schema = Schema::clone(writer.draft.catalog().find(&name())?.1.schema());
        let missing = draw_value(&mut self.machine.rng, 4);
        let log = &mut self.machine.log;
        let number = writer.number;
        if schema.columns.len() == COLUMNS.len() {
            log.call(|| format!("transaction {number}: drop column extra"));
            schema.columns.pop();
        } else {
            log.call(|| format!("transaction {number}: add column extra, default {missing:?}"));
            add_column(&mut schema, missing.clone());
        }
        writer.draft.step(Step::Redefine(name(), schema))?;
        Ok(Effect::Alter(missing))
    }

    /// Commits a transaction. `failing_step` is appended to it, and must make it fail as a whole.
    fn commit(
        &mut self,
        writer: Writer,
        failing_step: Option<Step>,
        process: &mut Process,
    ) -> Result<(), Stop> {
        let should_fail = failing_step.is_some();
        self.machine.log.call(|| {
            let suffix = if should_fail {
                ", with a last step that fails"
            } else {
                ""
            };
            format!("transaction {}: commit{suffix}", writer.number)
        });
        let version = self.newest() + 1;
        let mut state = self.history[version as usize - 1].clone();
        let effects = &writer.effects;
        let fits =
            state.altered <= writer.base && effects.iter().all(|effect| apply(&mut state, effect));
        if effects
            .iter()
            .any(|effect| matches!(effect, Effect::Alter(_)))
        {
            state.altered = version;
        }

        let key = Key {
            name: self.log.len().to_string(),
            fingerprint: 0,
        };
        let mut transaction = writer.draft.finish(Some(key), 0);
        transaction.steps.extend(failing_step);
        let table = process.tables.store.catalog().find(&name())?.1;
        let oldest = table.versions().next().map_or(0, |oldest| oldest.number);
        let is_delete = |step: &Step| matches!(step, Step::Delete(..));
        let is_expired = writer.base < oldest && transaction.steps.iter().any(is_delete);
        let succeeds = fits && !should_fail && !is_expired;

        // Update the model first: the command is in the log even if the process crashes while applying it.
        let command = Command::Commit(transaction);
        if succeeds {
            self.history.push(state);
            self.times.push(self.now());
            self.committed.push((command.clone(), version));
        }
        let outcome = self.propose(&command, process)?;
        self.machine.log.result(|| describe(&outcome));
        let expected = match &outcome {
            Ok(done) if succeeds && done.version == version && !done.is_replayed => return Ok(()),
            Err(error) if !succeeds && (should_fail || error.kind == ErrorKind::Conflict) => {
                self.machine.note("refused");
                return Ok(());
            }
            _ if succeeds => format!("new version {version}"),
            _ if should_fail => "an error".to_owned(),
            _ => "a conflict".to_owned(),
        };
        let message = format!("expected {expected}, got {}", describe(&outcome));
        Err(Stop::Broken("isolation", message))
    }

    /// Resends a committed transaction whose key must still be known: often the oldest, and sometimes at its last moment.
    pub(super) fn repeat(&mut self, process: &mut Process) -> Result<(), Stop> {
        let now = self.now();
        let last_moment = |version: u64| self.times[version as usize] + DAY_NS - 1_000;
        let newest = &self.committed[self.committed.len().saturating_sub(self.key_window.keys)..];
        let known = &newest[newest.partition_point(|(_, version)| last_moment(*version) < now)..];
        if known.is_empty() {
            return Ok(());
        }
        let is_oldest = self.machine.rng.chance(0.5);
        let (command, version) = if is_oldest {
            known[0].clone()
        } else {
            self.machine.rng.pick(known).clone()
        };
        if is_oldest && known.len() == self.key_window.keys {
            self.machine.note("key-kept-in-full-window");
        }
        if self.machine.rng.chance(0.1) {
            let wait_ns = last_moment(version) - now;
            self.skipped_ns += wait_ns;
            // The uploads of open transactions would expire.
            process.writers = Default::default();
            self.machine.log.call(|| format!("wait {wait_ns} ns"));
            self.machine.note("key-kept-for-a-day");
        }
        self.machine.note("sent-again");
        self.machine
            .log
            .call(|| format!("resend the commit of version {version}"));

        let outcome = self.propose(&command, process)?;
        let got = describe(&outcome);
        self.machine.log.result(|| got.clone());
        if outcome.is_ok_and(|done| done.is_replayed && done.version == version) {
            return Ok(());
        }
        let message = format!("expected replayed version {version}, got {got}");
        Err(Stop::Broken("exactly-once", message))
    }
}

fn describe(outcome: &holdfast_sql::Result<Done>) -> String {
    match outcome {
        Ok(done) if done.is_replayed => format!("replayed version {}", done.version),
        Ok(done) => format!("new version {}", done.version),
        Err(error) => format!("the error: {error}"),
    }
}
