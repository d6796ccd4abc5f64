//! `ALTER TABLE` and `COMMENT`.

use super::{
    Request,
    define::{Definition, new_name, uses_column},
    effects::{Changes, Followup},
    rows,
    sink::Destination,
    views::check_dependents,
};
use crate::{
    access::READS,
    catalog::{StatementContext, qualified},
    job::Job,
};
use holdfast_columnar::{Schema, Step, Table, UniqueKey};
use holdfast_sql::{
    Command, Condition, Dialect, Error, ErrorKind, Name, Result,
    command::{Constraint, Identity, KeyKind, Lifetime, RelationKind, TableChange},
    parse_in, quote, rename_column,
    statement::{Alteration, IfAbsent, IfThere},
};

fn invalid<T>(message: String) -> Result<T> {
    Err(ErrorKind::Invalid.because(message))
}

pub(super) fn comment(
    context: &StatementContext,
    name: &Name,
    column: Option<&str>,
    comment: Option<String>,
) -> Result<Changes> {
    let (name, table) = context.stored(name)?;
    let mut relation = Definition {
        context,
        name: name.clone(),
        schema: Schema::clone(table.schema()),
        changes: Changes::new("COMMENT"),
    };
    let schema = &mut relation.schema;
    match column {
        Some(column) => schema
            .details
            .change_column(schema.columns[schema.find(column)?].id, |column| {
                column.comment = comment
            }),
        None => schema.details.comment = comment,
    }
    relation.redefine(table).map(|()| relation.changes)
}

/// Applies changes until one needs other jobs. The rest follow those jobs.
pub(super) fn alter(
    job: &Job<'_, '_>,
    context: &StatementContext,
    name: &Name,
    if_absent: IfAbsent,
    all: &[TableChange],
) -> Result<Changes> {
    let changes = Changes::new("ALTER TABLE");
    let (name, table) = match context.stored(name) {
        Err(error) if error.kind == ErrorKind::NoTable && if_absent == IfAbsent::Skip => {
            return Ok(changes);
        }
        found => found?,
    };
    let mut relation = Definition {
        context,
        name: name.clone(),
        schema: Schema::clone(table.schema()),
        changes,
    };
    let mut rest = all;
    match all {
        [TableChange::Basic(Alteration::RenameTable(new)), later @ ..] => {
            relation.rename(new)?;
            rest = later;
        }
        [TableChange::SetType(column, ty, update), later @ ..] => {
            relation.expect_table()?;
            let at = relation.schema.find(column)?;
            if relation.schema.details.partition_by.is_some() {
                return Err(Error::unsupported(
                    "changing a column's type in a partitioned ReplacingMergeTree",
                ));
            }
            relation.schema.retype(at, *ty);
            relation.default_value(at)?;
            relation.schema.details.revision += 1;
            relation.redefine(table)?;
            let plan = context
                .planner()
                .write(update, &relation.schema.rules(name))?;
            let destination = Destination {
                schema: relation.schema.clone().into(),
                ..Destination::of((name, table))
            };
            rows::run(job, context, &plan, destination, &mut relation.changes)?;
            relation.changes.rows = None;
            relation
                .changes
                .followups
                .extend(check_dependents(context, name));
            rest = later;
        }
        _ => {
            while let [change, later @ ..] = rest
                && relation.changes.followups.is_empty()
                && !matches!(
                    change,
                    TableChange::SetType(..) | TableChange::Basic(Alteration::RenameTable(_))
                )
            {
                relation.change(change, table)?;
                rest = later;
            }
            if relation.schema.details.revision != table.schema().details.revision {
                // An error would reveal rows.
                context.names.check(READS, name)?;
            }
            relation.redefine(table)?;
        }
    }
    if !rest.is_empty() {
        relation.changes.followups.push(Followup::Run(
            Command::Alter(relation.name, if_absent, rest.to_vec()).into(),
        ));
    }
    Ok(relation.changes)
}

impl Definition<'_> {
    fn redefine(&mut self, table: &Table) -> Result<()> {
        if self.schema != **table.schema() {
            self.changes
                .step(Step::Redefine(self.name.clone(), self.schema.clone()));
        }
        Ok(())
    }

    fn expect_table(&self) -> Result<()> {
        match self.schema.kind() {
            RelationKind::Table => Ok(()),
            _ => invalid(format!("{} is not a table", self.name)),
        }
    }

    fn rename(&mut self, new: &Name) -> Result<()> {
        let context = self.context;
        let old = &self.name;
        let new = new_name(context, &new.within(&old.schema), Lifetime::Permanent)?;
        if self.schema.kind() == RelationKind::Sequence
            || context.names.is_temporary(old) != context.names.is_temporary(&new)
        {
            return Err(Error::unsupported(
                "renaming a sequence, or moving a table into or out of the temporary schema,",
            ));
        }
        if new != *old {
            for (name, view) in context.names.catalog.dependents(old) {
                let mut schema = Schema::clone(view.schema());
                schema
                    .details
                    .view
                    .iter_mut()
                    .for_each(|view| view.rename(old, &new));
                self.changes.step(Step::Redefine(name.clone(), schema));
            }
            self.changes.step(Step::Rename(old.clone(), new.clone()));
        }
        self.name = new;
        Ok(())
    }

    /// Schedules a job that depends on all rows.
    fn with_all_rows(&mut self, followup: Followup) {
        self.schema.details.revision += 1;
        self.changes.followups.push(followup);
    }

    fn change(&mut self, change: &TableChange, table: &Table) -> Result<()> {
        let name = self.name.clone();
        let is_materialized = self.schema.kind() == RelationKind::MaterializedView;
        match change {
            TableChange::Restart(_) | TableChange::OwnedBy(..) => {
                return self.change_sequence(change);
            }
            TableChange::Basic(Alteration::Rename(..))
                if self.schema.kind() != RelationKind::Sequence => {}
            TableChange::AddConstraint(..) | TableChange::Basic(Alteration::History(_))
                if is_materialized => {}
            _ => self.expect_table()?,
        }
        match change {
            TableChange::AddColumn(column, _, IfThere::Skip)
                if self.schema.find(&column.field.name).is_ok() => {}
            TableChange::AddColumn(column, options, _) => {
                let is_computed = self.add_column(column, options)?;
                if is_computed {
                    let sql = format!(
                        "UPDATE {} SET {} = DEFAULT",
                        qualified(&name),
                        quote(&column.field.name)
                    );
                    self.with_all_rows(Followup::Run(Request::from(
                        parse_in(&sql, Dialect::Postgres, None)?.remove(0).command,
                    )));
                } else if !column.field.nullable
                    && self
                        .schema
                        .columns
                        .last()
                        .is_some_and(|added| added.missing.is_null())
                {
                    if table.version().rows > 0 {
                        return Err(ErrorKind::NotNull.because(format!(
                            "new column {} is NOT NULL and requires a DEFAULT",
                            quote(&column.field.name)
                        )));
                    }
                    self.with_all_rows(Followup::CheckRows(name));
                }
            }
            TableChange::Basic(Alteration::Drop(column, IfAbsent::Skip))
                if self.schema.find(column).is_err() => {}
            TableChange::Basic(Alteration::Drop(column, _)) => {
                self.drop_column(self.schema.find(column)?)?
            }
            TableChange::Basic(Alteration::Rename(old, new)) => {
                let at = self
                    .schema
                    .check_name(new)
                    .and_then(|()| self.schema.find(old))?;
                let old = std::mem::replace(&mut self.schema.columns[at].field.name, new.clone());
                let details = &mut self.schema.details;
                let checks = details
                    .checks
                    .iter_mut()
                    .map(|(_, sql)| (sql, Dialect::Postgres));
                let clauses = details.ttl.iter_mut().chain(&mut details.partition_by);
                for (sql, dialect) in checks.chain(clauses.map(|sql| (sql, Dialect::ClickHouse))) {
                    *sql = rename_column(sql, dialect, &old, new)?;
                }
                self.changes
                    .followups
                    .extend(check_dependents(self.context, &name));
            }
            TableChange::Basic(Alteration::History(history)) => self.schema.history = *history,
            TableChange::SetNullable(column, nullable) => {
                let at = self.schema.find(column)?;
                let id = self.schema.columns[at].id;
                let is_primary =
                    |key: &UniqueKey| key.kind == KeyKind::Primary && key.columns.contains(&id);
                if *nullable && self.schema.details.keys.iter().any(is_primary) {
                    return invalid(format!("column {} is in the primary key", quote(column)));
                }
                if std::mem::replace(&mut self.schema.columns[at].field.nullable, *nullable)
                    && !nullable
                {
                    self.with_all_rows(Followup::CheckRows(name));
                }
            }
            TableChange::SetDefault(column, default) => {
                let at = self.schema.find(column)?;
                self.schema.columns[at].default.clone_from(default);
                self.default_value(at)?;
            }
            TableChange::AddIdentity(column, identity, options) => {
                let at = self.schema.find(column)?;
                if self.schema.columns[at].default.is_some()
                    || !self.schema.columns[at].field.ty.is_integer()
                {
                    return invalid(
                        "an identity column must have an integer type and no DEFAULT".into(),
                    );
                }
                self.add_identity(at, *identity, options)?;
            }
            TableChange::AddConstraint(Constraint::Key(Some(key), ..), IfThere::Skip)
                if self.has_constraint(key) => {}
            TableChange::AddConstraint(constraint, _) => {
                self.add_constraint(constraint)?;
                if !matches!(constraint, Constraint::Unenforced) {
                    self.with_all_rows(Followup::CheckRows(name.clone()));
                    self.changes.followups.push(Followup::CheckKeys(name, 0));
                }
            }
            TableChange::DropConstraint(constraint, if_absent) => {
                if *if_absent == IfAbsent::Fail && !self.has_constraint(constraint) {
                    return invalid(format!(
                        "constraint {} does not exist; foreign keys are not stored, so use IF EXISTS for them",
                        quote(constraint)
                    ));
                }
                self.schema
                    .details
                    .keys
                    .retain(|key| key.name != *constraint);
                self.schema
                    .details
                    .checks
                    .retain(|(own, _)| own != constraint);
            }
            _ => return Err(Error::unsupported("this change")),
        }
        Ok(())
    }

    /// Drops a column with its constraints and its sequence.
    fn drop_column(&mut self, at: usize) -> Result<()> {
        let column = self.schema.columns.remove(at);
        let details = &mut self.schema.details;
        let is_used_in = |sql: &str, dialect| uses_column(sql, dialect, &column.field.name);
        if self.schema.sort_by.contains(&column.id) || self.schema.columns.is_empty() {
            return Err(Condition::DependentObjects.error(format!(
                "column {}: it is part of the sort key, or the table's only column",
                quote(&column.field.name)
            )));
        }
        if details.replacing == Some(Some(column.id))
            || details
                .ttl
                .iter()
                .chain(&details.partition_by)
                .any(|sql| is_used_in(sql, Dialect::ClickHouse))
        {
            return Err(Condition::DependentObjects.error(format!(
                "column {}: the table's engine, partition key or TTL uses it",
                quote(&column.field.name)
            )));
        }
        details.keys.retain(|key| !key.columns.contains(&column.id));
        details
            .checks
            .retain(|(_, sql)| !is_used_in(sql, Dialect::Postgres));
        if let Some((_, sequence)) = &details.column(column.id).identity {
            super::drop::relation(self.context, sequence, &mut self.changes)?;
        }
        details.change_column(column.id, |column| *column = Default::default());
        self.changes
            .followups
            .extend(check_dependents(self.context, &self.name));
        Ok(())
    }

    fn change_sequence(&mut self, change: &TableChange) -> Result<()> {
        let Some(sequence) = &mut self.schema.details.sequence else {
            return invalid(format!("{} is not a sequence", self.name));
        };
        match change {
            TableChange::OwnedBy(table, column) => {
                let (name, table) = self.context.stored(table)?;
                let mut schema = Schema::clone(table.schema());
                let id = schema.columns[schema.find(column)?].id;
                schema.details.change_column(id, |column| {
                    column.identity = Some((Identity::Serial, self.name.clone()))
                });
                self.changes.step(Step::Redefine(name.clone(), schema));
            }
            TableChange::Restart(next) => {
                (sequence.last, sequence.is_called) = (next.unwrap_or(sequence.start), false)
            }
            _ => {}
        }
        Ok(())
    }
}
