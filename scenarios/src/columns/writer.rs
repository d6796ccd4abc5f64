//! Transactions and their expected effects on the model.

use super::{
    fast::{Process, Stop, World},
    model::{COLUMNS, Question, Row, State, add_column, ask, draw_value, name},
};
use holdfast_columns::{
    columnar::{Command, Draft, Inserted, Key, Packer, Schema, Step},
    sql::{Batch, ErrorKind, Name, Value},
};

/// The effect of a step on the model.
enum Effect {
    Insert(Vec<Row>),
    Delete(Vec<i128>),
    Alter(Value),
}

pub(super) struct Writer {
    draft: Draft,
    /// The version at which the transaction began, and that state with its own changes applied.
    base: u64,
    own: State,
    effects: Vec<Effect>,
}

/// Applies an effect. Returns false if a row to be deleted no longer exists.
fn carry_out(state: &mut State, effect: &Effect) -> bool {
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
        let at = self.machine.draws.range(0, 3) as usize;
        let mut writer = match at < process.writers.len() {
            true => process.writers.remove(at),
            false => Writer {
                draft: Draft::new(process.tables.store.catalog().clone()),
                base: self.newest(),
                own: self.history[self.newest() as usize].clone(),
                effects: Vec::new(),
            },
        };
        let effect = match self.machine.draws.range(0, 40) {
            ..22 => self.insert(&mut writer, process)?,
            22..39 => self.delete(&mut writer)?,
            _ => self.alter(&mut writer)?,
        };
        carry_out(&mut writer.own, &effect);
        writer.effects.push(effect);
        match self.machine.draws.chance(0.5) && !writer.draft.is_empty() {
            true => self.commit(writer, process)?,
            false => process.writers.push(writer),
        }
        Ok(())
    }

    fn insert(&mut self, writer: &mut Writer, process: &mut Process) -> Result<Effect, Stop> {
        let (draws, width) = (&mut self.machine.draws, writer.own.width);
        let ids = self.next_id..self.next_id + draws.magnitude(1, 40) as i64;
        self.next_id = ids.end;
        let rows: Vec<Row> = ids
            .map(|id| {
                [id.into()]
                    .into_iter()
                    .chain((1..width).map(|column| draw_value(draws, column)))
                    .collect()
            })
            .collect();
        if draws.chance(0.7) {
            writer
                .draft
                .step(Step::Insert(name(), Inserted::Rows(rows.clone())))?;
            return Ok(Effect::Insert(rows));
        }
        let mut packer = Packer::new(
            writer.draft.catalog().find(&name())?.1.schema().clone(),
            self.options.sizes,
            self.options.mutant,
        );
        let file = packer
            .push(Batch::of(COLUMNS[..width].iter().map(|(_, ty)| *ty), &rows))?
            .or(packer.file()?)
            .expect("there are rows");
        let (upload, length) = (draws.bits().into(), draws.range(200, 2000) as usize);
        for (number, piece) in file.chunks(length).enumerate() {
            let piece = Command::Upload {
                upload,
                offset: (number * length) as u64,
                bytes: piece.to_vec(),
                ends_file: (number + 1) * length >= file.len(),
            };
            for _ in 0..1 + u32::from(self.machine.draws.chance(0.2)) {
                self.propose(&piece, process)??;
            }
        }
        self.machine.note("uploaded");
        writer
            .draft
            .insert_files(&name(), upload, process.tables.store.uploaded(upload))?;
        Ok(Effect::Insert(rows))
    }

    fn delete(&mut self, writer: &mut Writer) -> Result<Effect, Stop> {
        let (question, table) = (
            Question::draw(&mut self.machine.draws),
            writer
                .draft
                .catalog()
                .find(&name())?
                .1
                .view(&name(), None)?,
        );
        self.judge(&table, &writer.own, &question)?;
        let (mut found, _) = ask(&mut self.machine.disk, &table, &question.sql("id, _row"))?;
        found.drain(
            ..found
                .len()
                .saturating_sub(self.machine.draws.magnitude(1, 60) as usize),
        );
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
        let (mut schema, missing) = (
            Schema::clone(writer.draft.catalog().find(&name())?.1.schema()),
            draw_value(&mut self.machine.draws, 4),
        );
        match schema.columns.len() == COLUMNS.len() {
            true => drop(schema.columns.pop()),
            false => add_column(&mut schema, missing.clone(), self.options.mutant),
        }
        writer.draft.step(Step::Redefine(name(), schema))?;
        Ok(Effect::Alter(missing))
    }

    fn commit(&mut self, writer: Writer, process: &mut Process) -> Result<(), Stop> {
        let (version, key) = (
            self.newest() + 1,
            Key {
                name: self.log.len().to_string(),
                fingerprint: 0,
            },
        );
        let (mut state, mut transaction) = (
            self.history[version as usize - 1].clone(),
            writer.draft.finish(Some(key), 0),
        );
        let fits = state.altered <= writer.base
            && writer
                .effects
                .iter()
                .all(|effect| carry_out(&mut state, effect));
        state.altered = if writer
            .effects
            .iter()
            .any(|effect| matches!(effect, Effect::Alter(_)))
        {
            version
        } else {
            state.altered
        };
        let is_doomed = self.machine.draws.chance(0.05);
        transaction
            .steps
            .extend(is_doomed.then(|| Step::Drop(Name::new(Name::PUBLIC, "none"))));
        let oldest = process
            .tables
            .store
            .catalog()
            .find(&name())?
            .1
            .versions()
            .next()
            .map_or(0, |oldest| oldest.number);
        let is_expired = writer.base < oldest
            && transaction
                .steps
                .iter()
                .any(|step| matches!(step, Step::Delete(..)));
        let (command, succeeds) = (
            Command::Commit(transaction),
            fits && !is_doomed && !is_expired,
        );
        // Update the model first: the command is in the log even if the process crashes while applying it.
        if succeeds {
            self.history.push(state);
            self.times.push(self.machine.now);
            self.committed.push((command.clone(), version));
        }
        match self.propose(&command, process)? {
            Ok(done) if succeeds && done.version == version && !done.is_replayed => {}
            Err(error) if !succeeds && (is_doomed || error.kind == ErrorKind::Conflict) => {
                self.machine.note("refused")
            }
            other => {
                return Err(Stop::Broken(
                    "isolation",
                    format!(
                        "a transaction that must {} ended with {other:?}",
                        if succeeds { "commit" } else { "fail" }
                    ),
                ));
            }
        }
        Ok(())
    }

    /// Resends a committed transaction.
    pub(super) fn repeat(&mut self, process: &mut Process) -> Result<(), Stop> {
        if self.committed.is_empty() {
            return Ok(());
        }
        let (command, version) = self.machine.draws.pick(&self.committed).clone();
        self.machine.note("sent-again");
        match self.propose(&command, process)? {
            Ok(done) if done.is_replayed && done.version == version => Ok(()),
            other => Err(Stop::Broken(
                "exactly-once",
                format!("a retry of the transaction of version {version} ended with {other:?}"),
            )),
        }
    }
}
