//! Query languages.

use holdfast_lucene::{Analysis, Leaf, Operator, Parser, Syntax, TermSlot, Wording};
use holdfast_sql::{
    Budget, Catalog, Context, Dialect, Environment, Error, Field, FileName, Files, Moment, Name,
    Planner, Scanned, Statement, Table, Value,
};
use std::{cell::Cell, ops::Range, sync::LazyLock};

struct Whitespace;

impl Analysis for Whitespace {
    fn slots(&self, text: &str) -> Vec<TermSlot> {
        let term = |(word, position): (&str, u32)| TermSlot {
            position,
            wordings: vec![Wording {
                terms: vec![(0, word.to_owned())],
                slack: 0,
            }],
        };
        text.split_whitespace().zip(0..).map(term).collect()
    }

    fn normalize(&self, text: &str) -> String {
        text.to_lowercase()
    }
}

pub fn lucene(input: &[u8]) -> Option<()> {
    let text = str::from_utf8(input).ok()?;
    let resolve = |field: Option<&str>, leaf: &Leaf| {
        leaf.on(field.unwrap_or("body"), &Whitespace, Operator::Or)
    };

    let [_, _, strict] = [Syntax::Simple, Syntax::Classic, Syntax::Strict].map(|syntax| {
        let parser = Parser {
            syntax,
            leading_wildcards: true,
            ..Parser::default()
        };
        let parsed = parser.parse(text, &resolve).ok()?;
        Some(parsed.query.canonical("body"))
    });
    strict.map(drop)
}

/// A database in which every name resolves to the same table, with extreme values and a row of nulls.
struct Database;

static TABLE: LazyLock<Table> = LazyLock::new(|| {
    let columns = [
        ("id", "bigint", ["1", "-9223372036854775808"]),
        ("k", "integer", ["0", "2147483647"]),
        ("n", "bigint", ["-7", "9223372036854775807"]),
        ("m", "decimal(12, 2)", ["0.05", "-9999999999.99"]),
        ("f", "double precision", ["1e308", "NaN"]),
        ("t", "text", ["", "aé🎉 b"]),
        ("d", "date", ["0001-01-01", "9999-12-31"]),
        (
            "ts",
            "timestamp",
            ["1969-12-31 23:59:59.5", "9999-12-31 23:59:59"],
        ),
    ];
    let mut fields = Vec::new();
    let mut rows = vec![Vec::new(), Vec::new(), vec![Value::Null; columns.len()]];
    for (name, type_name, values) in columns {
        let ty = holdfast_sql::parse_type(type_name).expect("a known type");
        fields.push(Field::new(name, ty));
        for (row, value) in rows.iter_mut().zip(values) {
            row.push(ty.read(value).expect("a valid value"));
        }
    }
    Table::of("b", fields, &rows)
});

impl Catalog for Database {
    fn table(&self, _: &Name, _: Option<Moment>) -> Result<Table, Error> {
        Ok(TABLE.clone())
    }
}

impl Files for Database {
    fn read(&mut self, _: FileName, _: Range<u64>) -> Result<Vec<u8>, Error> {
        Err(Error::unsupported("reading a file"))
    }
}

pub fn sql(input: &[u8]) -> Option<()> {
    let text = str::from_utf8(input).ok()?;
    let dialect = if text.starts_with(' ') {
        Dialect::ClickHouse
    } else {
        Dialect::Postgres
    };
    let environment = Environment {
        dialect,
        ..Environment::default()
    };

    for (statement, _) in holdfast_sql::parse(text, dialect).ok()? {
        let (Statement::Query(select) | Statement::Insert(_, select)) = statement else {
            continue;
        };
        let query = Planner::new(&Database, &environment).query(&select).ok()?;
        query.explain();
        run(query).ok()?;
    }
    Some(())
}

/// Runs a query and formats its first rows. It is cancelled after a few batches, because a valid query may never
/// finish.
fn run(query: holdfast_sql::Query) -> Result<(), Error> {
    let steps = Cell::new(0);
    let mut context = Context {
        files: &mut Database,
        budget: &Budget::new(16 << 20),
        should_continue: &|| steps.replace(steps.get() + 1) < 50,
        scanned: Scanned::default(),
    };

    let fields = query.fields.clone();
    let Some(batch) = query.run().next(&mut context)? else {
        return Ok(());
    };
    for row in 0..batch.rows.min(3) {
        for (field, value) in fields.iter().zip(batch.row(row)) {
            field.ty.show(&value);
        }
    }
    Ok(())
}
