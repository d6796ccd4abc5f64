//! The SQL functions that read the catalogue or act on the session.

use super::{StatementContext, postgres, qualified, relations::Relation};
use holdfast_columnar::Temporary;
use holdfast_sql::{
    ErrorKind, ExternalFunction, SqlType, Subtype, Type, Value, command::KeyKind, parse_name, quote,
};
use std::collections::BTreeMap;

const OID: SqlType = SqlType::OID;
const TEXT: SqlType = Type::Text.with(Subtype::None);
const INT: SqlType = Type::Int64.with(Subtype::None);
const BOOL: SqlType = Type::Bool.with(Subtype::None);

/// The functions that describe kinds of objects that do not exist here, and so find none.
const ABSENT: [&str; 12] = [
    "pg_get_partkeydef",
    "pg_get_partition_constraintdef",
    "pg_get_triggerdef",
    "pg_get_ruledef",
    "pg_get_functiondef",
    "pg_get_function_result",
    "pg_get_function_arguments",
    "pg_get_function_identity_arguments",
    "pg_get_statisticsobjdef",
    "pg_get_statisticsobjdef_columns",
    "pg_tablespace_location",
    "pg_relation_filepath",
];

pub(super) fn find(
    context: &StatementContext,
    name: &str,
    count: usize,
) -> Option<ExternalFunction> {
    of_session(context, name, count).or_else(|| of_catalog(context, name, count))
}

fn of_session(context: &StatementContext, name: &str, count: usize) -> Option<ExternalFunction> {
    let constant =
        |ty, value: Value| ExternalFunction::new(name, &[], ty, move |_| Ok(value.clone()));
    let sequences = || context.sequences.clone();
    Some(match (name, count) {
        ("pg_backend_pid", 0) => {
            constant(Type::Int32.into(), i64::from(context.activity.pid).into())
        }
        ("pg_is_in_recovery", 0) => constant(BOOL, false.into()),
        // A session cannot take an advisory lock, so it has none to release.
        ("pg_advisory_unlock_all", 0) => constant(TEXT, "".into()),
        ("pg_my_temp_schema", 0) => {
            let found =
                postgres::namespaces(context).find(|(_, schema)| *schema == Temporary::SCHEMA);
            constant(OID, found.map_or(0, |(oid, _)| oid).into())
        }
        // The temporary tables of other sessions are never visible.
        ("pg_is_other_temp_schema", 1) => {
            ExternalFunction::new(name, &[OID], BOOL, |_| Ok(false.into()))
        }
        ("pg_cancel_backend", 1) => {
            let columns = context.columns.clone();
            let names = context.client.clone();
            ExternalFunction::new(name, &[INT], BOOL, move |pid| {
                let found = columns
                    .activities
                    .visible_to(&names.identity)
                    .into_iter()
                    .find(|activity| i128::from(activity.pid) == pid[0].int());
                Ok(found.inspect(|activity| activity.cancel()).is_some().into())
            })
            .volatile()
        }
        ("set_config", 3) => {
            context.state.sets_config.set(true);
            let settings = context.settings.clone();
            let calls = context.state.config_calls.clone();
            ExternalFunction::new(name, &[TEXT, TEXT, BOOL], TEXT, move |call| {
                let name = call[0].text().to_lowercase();
                let value = call[1].text();
                let mut settings = settings.clone();
                settings.set(&name, Some(&value))?;
                let result = settings.get(&name).into();
                let mut calls = calls.lock().expect("no panic under this lock");
                if calls.len() == 1000 {
                    return Err(ErrorKind::Limit
                        .because("a statement can call set_config at most 1000 times"));
                }
                calls.push((name, value.into_owned(), call[2] == true.into()));
                Ok(result)
            })
            .volatile()
        }
        ("nextval" | "setval", _) if !context.writes => return None,
        ("nextval" | "currval", 1) => {
            let sequences = sequences();
            let run = if name == "nextval" {
                super::Sequences::next
            } else {
                super::Sequences::current
            };
            ExternalFunction::new(name, &[TEXT], INT, move |name| {
                run(&sequences, &name[0].text()).map(Value::from)
            })
            .volatile()
        }
        ("lastval", 0) => {
            let sequences = sequences();
            ExternalFunction::new(name, &[], INT, move |_| sequences.last().map(Value::from))
                .volatile()
        }
        ("setval", 2 | 3) => {
            let sequences = sequences();
            ExternalFunction::new(name, &[TEXT, INT, BOOL][..count], INT, move |call| {
                sequences
                    .set(
                        &call[0].text(),
                        call[1].int() as i64,
                        call.get(2) != Some(&false.into()),
                    )
                    .map(Value::from)
            })
            .volatile()
        }
        ("pg_get_serial_sequence", 2) => {
            let names = context.client.clone();
            ExternalFunction::new(name, &[TEXT, TEXT], TEXT, move |call| {
                let schema = names.stored(&parse_name(&call[0].text())?)?.1.schema();
                let column = schema
                    .details
                    .column(schema.columns[schema.find(&call[1].text())?].id);
                Ok(column
                    .identity
                    .as_ref()
                    .map(|(_, sequence)| qualified(sequence))
                    .into())
            })
        }
        _ => return None,
    })
}

/// Texts by the OID of an object and a position within it, which is 0 for the whole object.
type Texts = BTreeMap<(i64, i64), String>;

fn of_catalog(context: &StatementContext, name: &str, count: usize) -> Option<ExternalFunction> {
    let lookup = |parameters: &[SqlType], texts: Texts| {
        let has_position = parameters.get(1) == Some(&INT) && count > 1;
        ExternalFunction::new(name, &parameters[..count], TEXT, move |call| {
            Ok(texts
                .get(&(
                    call[0].int() as i64,
                    if has_position {
                        call[1].int() as i64
                    } else {
                        0
                    },
                ))
                .cloned()
                .into())
        })
    };
    let collect = |add: fn(Relation<'_>, &mut Texts)| {
        let mut texts = Texts::new();
        context
            .relations()
            .for_each(|relation| add(relation, &mut texts));
        texts
    };
    let comments = || {
        collect(|relation, texts| {
            texts.extend(
                postgres::comments(relation)
                    .map(|(position, text)| ((relation.oid, position), text.to_owned())),
            )
        })
    };
    let objects = |is_function: bool| -> Texts {
        let functions = SqlType::all()
            .flat_map(postgres::conversions)
            .chain([(0, "-".to_owned())]);
        let schemas = postgres::namespaces(context).map(|(oid, schema)| (oid, quote(schema)));
        let all: Vec<_> = if is_function {
            functions.collect()
        } else {
            schemas.collect()
        };
        all.into_iter()
            .map(|(oid, name)| ((oid, 0), name))
            .collect()
    };

    Some(match (name, count) {
        ("obj_description", 1 | 2) => lookup(&[OID, TEXT], comments()),
        ("col_description", 2) => lookup(&[OID, INT], comments()),
        ("shobj_description", 2) => lookup(&[OID, TEXT], Texts::new()),
        (_, 1 | 2) if ABSENT.contains(&name) => lookup(&[OID, BOOL], Texts::new()),
        ("pg_relation_is_publishable", 1) => {
            ExternalFunction::new(name, &[OID], BOOL, |_| Ok(false.into()))
        }
        ("pg_stat_get_numscans", 1) => {
            ExternalFunction::new(name, &[OID], INT, |_| Ok(Value::Null))
        }
        ("pg_database_size", 1) => {
            let bytes: u64 = context
                .relations()
                .map(|relation| relation.table.files().1)
                .sum();
            ExternalFunction::new(name, &[TEXT], INT, move |_| Ok(Value::Int(bytes.into())))
        }
        // Access is granted by API keys, so no object has privileges.
        ("acldefault", 2) => {
            ExternalFunction::new(name, &[TEXT, OID], SqlType::TEXTS, |_| Ok("{}".into()))
        }
        ("pg_get_viewdef", 1 | 2) => {
            let add = |relation: Relation<'_>, texts: &mut Texts| {
                texts.extend(
                    relation
                        .details
                        .view
                        .iter()
                        .map(|view| ((relation.oid, 0), format!(" {};", view.sql))),
                )
            };
            lookup(&[SqlType::REGCLASS, BOOL], collect(add))
        }
        ("pg_get_indexdef", 1 | 3) => lookup(&[OID, INT, BOOL], collect(add_indexes)),
        ("pg_get_constraintdef", 1 | 2) => lookup(&[OID, BOOL], collect(add_constraints)),
        ("regprocout" | "regnamespaceout", 1) => lookup(&[OID], objects(name == "regprocout")),
        ("regprocin" | "regnamespacein", 1) => {
            let (objects, subtype) = if name == "regprocin" {
                (objects(true), Subtype::RegProc)
            } else {
                (objects(false), Subtype::RegNamespace)
            };
            ExternalFunction::new(name, &[TEXT], Type::Int64.with(subtype), move |call| {
                let text = call[0].text();
                let found = objects
                    .iter()
                    .find(|(_, own)| *own == text.trim_start_matches("pg_catalog."))
                    .map(|((oid, _), _)| *oid);
                found
                    .or(text.parse().ok())
                    .map(Value::from)
                    .ok_or_else(|| ErrorKind::NoTable.because(format!("{text} does not exist")))
            })
        }
        _ => return None,
    })
}

fn add_indexes(relation: Relation<'_>, texts: &mut Texts) {
    for (oid, key) in relation.keys() {
        texts.insert((oid, 0), postgres::index_definition(relation, key));
        texts.extend(
            (1..)
                .zip(relation.key_columns(key))
                .map(|(position, (_, column))| ((oid, position), quote(&column.field.name))),
        );
    }
}

fn add_constraints(relation: Relation<'_>, texts: &mut Texts) {
    for (oid, key) in relation.keys() {
        let kind = if key.kind == KeyKind::Primary {
            "PRIMARY KEY"
        } else {
            "UNIQUE"
        };
        texts.insert(
            (oid, 0),
            format!("{kind} ({})", postgres::key_list(relation, key)),
        );
    }
    texts.extend(
        relation
            .checks()
            .map(|(oid, (_, sql))| ((oid, 0), format!("CHECK ({sql})"))),
    );
}
