//! `DROP`.

use super::effects::Changes;
use crate::catalog::{StatementContext, user_relations};
use holdfast_columnar::{Schema, Step};
use holdfast_sql::{
    Condition, Dialect, ErrorKind, Name, Result,
    command::{DropRelations, KeyKind, RelationKind},
    quote,
    statement::IfAbsent,
};
use std::collections::BTreeSet;

fn noun(kind: RelationKind) -> (&'static str, &'static str) {
    match kind {
        RelationKind::View => ("view", "DROP VIEW"),
        RelationKind::MaterializedView => ("materialized view", "DROP MATERIALIZED VIEW"),
        RelationKind::Sequence => ("sequence", "DROP SEQUENCE"),
        RelationKind::Index => ("index", "DROP INDEX"),
        _ => ("table", "DROP TABLE"),
    }
}

/// Drops relations with their sequences. Each view is dropped before its sources.
fn drop_all<'a>(
    context: &'a StatementContext,
    named: &[&'a Name],
    cascades: bool,
    changes: &mut Changes,
) -> Result<()> {
    let catalog = &context.names.catalog;
    let mut visited = BTreeSet::new();
    // A name is pushed again once its dependents have been pushed.
    let mut pending: Vec<(&Name, bool)> = named.iter().map(|name| (*name, false)).collect();
    while let Some((name, is_ready)) = pending.pop() {
        if is_ready {
            changes.step(Step::Drop(name.clone()));
        } else if let Some(table) = catalog.get(name).filter(|_| visited.insert(name)) {
            pending.extend(
                table
                    .schema()
                    .details
                    .sequences()
                    .map(|sequence| (sequence, false)),
            );
            pending.push((name, true));
            for (view, _) in catalog.dependents(name) {
                if !cascades && !named.contains(&view) {
                    return Err(Condition::DependentObjects.error(format!("{name}, because view {view} depends on it; drop the view first, or use DROP ... CASCADE")));
                }
                pending.push((view, false));
            }
        }
    }
    Ok(())
}

/// Drops a relation that a statement replaces.
pub(super) fn relation(
    context: &StatementContext,
    name: &Name,
    changes: &mut Changes,
) -> Result<()> {
    drop_all(context, &[name], false, changes)
}

pub(super) fn relations(context: &StatementContext, drop: &DropRelations) -> Result<Changes> {
    let mut changes = Changes::new(noun(drop.kind).1);
    let mut named = Vec::new();
    if drop.kind == RelationKind::Index {
        return indexes(context, drop, changes);
    }
    for name in &drop.names {
        let (name, table) = match context.stored(name) {
            Err(error) if error.kind == ErrorKind::NoTable && drop.if_absent == IfAbsent::Skip => {
                continue;
            }
            found => found?,
        };
        let kind = table.schema().kind();
        let is_lenient = context.environment.dialect == Dialect::ClickHouse;
        if kind != drop.kind && !(is_lenient && table.schema().details.view.is_some()) {
            return Err(ErrorKind::Invalid.because(format!(
                "{name} is not a {}; use {}",
                noun(drop.kind).0,
                noun(kind).1
            )));
        }
        let owns = |(_, table): &(_, &holdfast_columnar::Table)| {
            table.schema().details.sequences().any(|own| own == name)
        };
        if let Some((owner, _)) = context
            .all
            .tables()
            .filter(|_| kind == RelationKind::Sequence)
            .find(owns)
        {
            return Err(Condition::DependentObjects.error(format!(
                "{name}, because it belongs to a column of table {owner}"
            )));
        }
        named.push(name);
    }
    drop_all(context, &named, drop.cascades, &mut changes).map(|()| changes)
}

fn indexes(
    context: &StatementContext,
    drop: &DropRelations,
    mut changes: Changes,
) -> Result<Changes> {
    let mut missing: BTreeSet<Name> = drop
        .names
        .iter()
        .map(|name| name.within(&context.environment.schema))
        .collect();
    for (name, table) in user_relations(&context.names.catalog)
        .filter(|(_, table)| !table.schema().details.keys.is_empty())
    {
        let mut schema = Schema::clone(table.schema());
        for key in schema.details.keys.extract_if(.., |key| {
            missing.remove(&Name::new(&name.schema, &key.name))
        }) {
            if key.kind != KeyKind::Index {
                return Err(Condition::DependentObjects.error(format!(
                    "index {}: use ALTER TABLE {name} DROP CONSTRAINT",
                    quote(&key.name)
                )));
            }
        }
        if schema != **table.schema() {
            changes.step(Step::Redefine(name.clone(), schema));
        }
    }
    let notice = |name| format!("index {name} was not dropped: only unique indexes are created");
    changes.notices.extend(
        missing
            .into_iter()
            .filter(|_| drop.if_absent == IfAbsent::Fail)
            .map(notice),
    );
    Ok(changes)
}

/// Drops a schema with its relations.
pub(super) fn schema(context: &StatementContext, schema: &str) -> Result<Changes> {
    let names = context.names.catalog.tables().map(|(name, _)| name);
    let mut changes = Changes::new("DROP SCHEMA");
    drop_all(
        context,
        &Vec::from_iter(names.filter(|name| name.schema == schema)),
        true,
        &mut changes,
    )
    .map(|()| changes)
}

pub(super) fn empty_schema(
    context: &StatementContext,
    name: &str,
    if_absent: IfAbsent,
) -> Result<Changes> {
    if let Some((table, _)) =
        user_relations(&context.names.catalog).find(|(table, _)| table.schema == name)
    {
        return Err(ErrorKind::Invalid.because(format!(
            "schema {} still contains table {table}; use DROP SCHEMA ... CASCADE to drop its tables too",
            quote(name)
        )));
    }
    if if_absent == IfAbsent::Fail && !context.schemas().contains(&name) {
        return Err(ErrorKind::NoTable.because(format!("schema {} does not exist", quote(name))));
    }
    schema(context, name)
}
