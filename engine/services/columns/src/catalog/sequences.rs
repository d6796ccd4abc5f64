//! The sequences that a statement uses. It works on a copy, which its session commits before any value is used.

use super::Names;
use crate::access::WRITES;
use holdfast_columnar::Sequence;
use holdfast_sql::{ErrorKind, Field, Name, Result, Table, Type, parse_name};
use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard},
};

/// The values that `nextval` has last returned in a session.
#[derive(Clone, Default)]
pub(crate) struct UsedValues {
    by_sequence: BTreeMap<Name, i64>,
    last: Option<i64>,
}

pub(crate) struct Sequences {
    pub names: Names,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    changed: BTreeMap<Name, Sequence>,
    used: UsedValues,
    /// The qualified name for each argument.
    resolved: BTreeMap<String, Name>,
}

/// Returns the row that a sequence shows to a query.
pub(super) fn table(name: &Name, sequence: Sequence) -> Table {
    Table::of(
        name.to_string(),
        Sequences::fields(),
        &[vec![
            sequence.last.into(),
            0i64.into(),
            sequence.is_called.into(),
        ]],
    )
}

fn unused() -> holdfast_sql::Error {
    ErrorKind::Invalid.because("nextval has not been called for this sequence in this session")
}

impl Sequences {
    pub fn new(names: Names, used: UsedValues) -> Sequences {
        Sequences {
            names,
            state: Mutex::new(State {
                used,
                ..State::default()
            }),
        }
    }

    /// Returns the columns of a sequence.
    pub fn fields() -> Vec<Field> {
        vec![
            Field::new("last_value", Type::Int64),
            Field::new("log_cnt", Type::Int64),
            Field::new("is_called", Type::Bool),
        ]
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no panic under this lock")
    }

    /// Returns the new states of the sequences, and the values for `currval`.
    pub fn outcome(&self) -> (BTreeMap<Name, Sequence>, UsedValues) {
        let state = self.state();
        (state.changed.clone(), state.used.clone())
    }

    fn change(
        &self,
        written: &str,
        change: impl FnOnce(&mut Sequence) -> Option<()>,
    ) -> Result<i64> {
        let state = &mut *self.state();
        if !state.resolved.contains_key(written) {
            let (name, table) = self.names.stored(&parse_name(written)?)?;
            self.names.check(WRITES, name)?;
            let sequence =
                table.schema().details.sequence.ok_or_else(|| {
                    ErrorKind::Invalid.because(format!("{name} is not a sequence"))
                })?;
            state.changed.entry(name.clone()).or_insert(sequence);
            state.resolved.insert(written.to_owned(), name.clone());
        }
        let name = &state.resolved[written];
        let sequence = state
            .changed
            .get_mut(name)
            .expect("it was added with its name");
        change(sequence).ok_or_else(|| {
            ErrorKind::Range.because(format!("sequence {name} has reached its maximum value"))
        })?;
        if sequence.is_called {
            state.used.by_sequence.insert(name.clone(), sequence.last);
            state.used.last = Some(sequence.last);
        }
        Ok(sequence.last)
    }

    pub(super) fn next(&self, name: &str) -> Result<i64> {
        self.change(name, |sequence| {
            sequence.last = sequence.last.checked_add(if sequence.is_called {
                sequence.increment
            } else {
                0
            })?;
            sequence.is_called = true;
            Some(())
        })
    }

    pub(super) fn set(&self, name: &str, value: i64, is_called: bool) -> Result<i64> {
        self.change(name, |sequence| {
            sequence.last = value;
            sequence.is_called = is_called;
            Some(())
        })
    }

    pub(super) fn current(&self, name: &str) -> Result<i64> {
        let (name, _) = self.names.stored(&parse_name(name)?)?;
        self.state()
            .used
            .by_sequence
            .get(name)
            .copied()
            .ok_or_else(unused)
    }

    pub(super) fn last(&self) -> Result<i64> {
        self.state().used.last.ok_or_else(unused)
    }
}
