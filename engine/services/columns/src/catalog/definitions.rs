//! The definitions of the system tables, from `tables.txt`.

use holdfast_sql::{Name, SqlType, Type, Value};
use std::sync::LazyLock;

/// The base of the OIDs of system views.
const FIRST_VIEW_OID: i64 = 12_000;

/// The definition of a system table.
pub(super) struct SystemTable {
    pub name: Name,
    pub oid: i64,
    pub is_view: bool,
    /// The name, type and default value of each column.
    pub columns: Vec<(&'static str, SqlType, Value)>,
}

pub(super) static TABLES: LazyLock<Vec<SystemTable>> = LazyLock::new(|| {
    let mut lines: Vec<Vec<&str>> = Vec::new();
    for line in include_str!("tables.txt")
        .lines()
        .filter(|line| !line.starts_with('#'))
    {
        lines.extend((!line.starts_with(' ')).then(Vec::new));
        lines
            .last_mut()
            .expect("the first line is not indented")
            .extend(line.split_whitespace());
    }
    let types: Vec<_> = SqlType::all().map(|ty| (ty.in_postgres().1, ty)).collect();
    let table = |(number, words): (i64, Vec<&'static str>)| {
        let (schema, table) = words[0].split_once('.').expect("the name is qualified");
        let oid: i64 = words[1].parse().expect("the OID is a number");
        let column = |written: &&'static str| {
            let (declared, default) = written
                .split_once('=')
                .map_or((*written, None), |(declared, default)| {
                    (declared, Some(default))
                });
            let (name, ty) = declared.split_once(':').unwrap_or((declared, "text"));
            let ty = types
                .iter()
                .find(|(name, _)| name == ty)
                .expect("the type exists")
                .1;
            let default =
                default.or((ty.ty == Type::Bool || ty.ty.is_number() && oid != 0).then_some("0"));
            (
                name,
                ty,
                default.map_or(Value::Null, |default| {
                    ty.ty.read(default).expect("the value has the type")
                }),
            )
        };
        let columns = words[2..].iter().map(column).collect();
        SystemTable {
            name: Name::new(schema, table),
            oid: if oid == 0 { number } else { oid },
            is_view: oid == 0,
            columns,
        }
    };
    (FIRST_VIEW_OID..).zip(lines).map(table).collect()
});

/// Returns the system tables that PostgreSQL's catalogue lists.
pub(super) fn listed() -> impl Iterator<Item = &'static SystemTable> {
    TABLES.iter().filter(|table| {
        matches!(&*table.name.schema, "pg_catalog" | "information_schema")
            && !table.name.table.ends_with("()")
    })
}

/// A row, as pairs of column name and value.
pub(super) type Row = Vec<(&'static str, Value)>;

macro_rules! row {
    ($($name:ident: $value:expr),* $(,)?) => { vec![$((stringify!($name), holdfast_sql::Value::from($value))),*] };
}
pub(super) use row;
