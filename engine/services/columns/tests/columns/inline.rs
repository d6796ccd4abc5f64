//! The inserts that skip the blocking pool.

use holdfast_columnar::Schema;
use holdfast_columns::inline::{MAX_BYTES, MAX_COLUMNS, is_literal_insert, is_plain_table};
use holdfast_sql::{Field, Subtype, Type, Value};

#[test]
fn tables_with_defaults_checks_jsonb_or_too_many_columns_are_not_plain() {
    let table = |width: usize| {
        let mut schema = Schema::default();
        for number in 0..width {
            let name = format!("c{number}");
            schema
                .add(Field::new(&name, Type::Text), None, Value::Null)
                .unwrap();
        }
        schema
    };
    assert!(is_plain_table(&table(MAX_COLUMNS)));

    let [mut default, mut check, mut json] = [2; 3].map(table);
    default.columns[1].default = Some("f()".into());
    check.details.checks.push(("valid".into(), "f(c1)".into()));
    json.retype(1, Type::Text.with(Subtype::Jsonb));
    for schema in [default, check, json, table(MAX_COLUMNS + 1)] {
        assert!(!is_plain_table(&schema), "{schema:?}");
    }
}

#[test]
fn inserts_of_literals_are_recognised() {
    for text in [
        "INSERT INTO t VALUES ('a', 1)",
        "insert into s.\"T\"(a, \"b\") values(-1.5, NULL), (true, 'it''s f(é); --');\n",
    ] {
        assert!(is_literal_insert(text), "{text}");
    }
}

#[test]
fn no_expression_passes_as_a_literal() {
    for rest in [
        "t VALUES (f(1))",
        "t VALUES ((1))",
        "t VALUES ($1)",
        "t VALUES (1e999999)",
        "t VALUES ('a'::char(9999999))",
        "t VALUES (1) RETURNING f(1)",
        "t VALUES (1); SELECT f(1)",
        "t SELECT f(1) UNION VALUES (1)",
        "t (SELECT x) VALUES (1)",
        r"t VALUES ('\'', f(1), '\'')",
        "t VALUES (--'\n f(1) --'\n)",
        "t VALUES ($$'$$, f(1), $$'$$)",
        r#""'" SELECT f(1) AS "'" VALUES (1)"#,
        &format!("t VALUES ('{}')", "a".repeat(MAX_BYTES)),
    ] {
        assert!(!is_literal_insert(&format!("INSERT INTO {rest}")), "{rest}");
    }
}
