//! The result of one job of a statement: its effects, and the jobs that must follow it.

use super::Request;
use crate::{input::Report, response::Returned, spool::Spool};
use holdfast_columnar::Step;
use holdfast_sql::{Batch, Command, Name, command::TableChange};

pub(super) enum Effect {
    Step(Step),
    /// New files for a table, which are consecutive in the spool and end at these offsets.
    Files(Name, Spool, Vec<u64>),
    /// New rows for a temporary table.
    Temporary(Name, Vec<Batch>),
    /// The transaction depends on the definition of this relation.
    Observe(Name),
    /// This temporary table is dropped when the transaction ends.
    DropOnCommit(Name),
}

#[derive(Clone)]
pub(super) enum Followup {
    Run(Request),
    /// Checks that the rows of a table from this id onwards have unique keys.
    CheckKeys(Name, u64),
    /// Checks all rows of a table against its `NOT NULL` and `CHECK` constraints, and that its `TTL` is valid.
    CheckRows(Name),
    /// Checks that a view's query still works.
    CheckView(Name),
    /// Passes the rows of its source from this id onwards to a materialized view.
    UpdateView(Name, u64),
    /// Deletes the replaced rows of a table.
    DeleteReplaced(Name),
    /// Deletes the rows of a table whose `TTL` has passed.
    Expire(Name),
}

impl Followup {
    /// Returns the table in which the job rewrites rows or deletes some.
    pub fn mutated_table(&self) -> Option<&Name> {
        match self {
            Followup::Expire(name) => Some(name),
            Followup::Run(request) => match &*request.command {
                Command::Write(write) if write.is_mutation() => Some(&write.table),
                Command::Alter(name, _, changes) => {
                    matches!(changes.first(), Some(TableChange::SetType(..))).then_some(name)
                }
                _ => None,
            },
            _ => None,
        }
    }
}

#[derive(Default)]
pub(super) struct Changes {
    pub tag: &'static str,
    pub rows: Option<u64>,
    pub effects: Vec<Effect>,
    pub followups: Vec<Followup>,
    pub notices: Vec<String>,
    pub report: Report,
    pub returned: Option<Returned>,
}

impl Changes {
    pub fn new(tag: &'static str) -> Changes {
        Changes {
            tag,
            ..Changes::default()
        }
    }

    pub fn step(&mut self, step: Step) {
        self.effects.push(Effect::Step(step));
    }
}
