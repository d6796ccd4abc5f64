//! Recognises inserts that are cheap enough to skip the blocking pool.
//!
//! They run on the thread of the node's other tasks, so their cost must be bounded. A short text is not enough: parsing
//! nested expressions can take exponential time, and a default value can call any function.

use holdfast_columnar::{Schema, sql::Subtype};

const MAX_BYTES: usize = 512;
const MAX_COLUMNS: usize = 64;

/// Returns whether the text is one short `INSERT INTO table [(columns)] VALUES` that has only literals.
pub(super) fn is_literal_insert(text: &str) -> bool {
    // Whether a backslash escapes a quote depends on the dialect.
    if text.len() > MAX_BYTES || text.contains('\\') {
        return false;
    }

    // Each string becomes one quote.
    let outline = Vec::from_iter(text.split('\'').step_by(2)).join("'");
    let outline = outline.trim().trim_end_matches(';').to_ascii_lowercase();
    let parts = outline.strip_prefix("insert into ");
    let Some((target, rows)) = parts.and_then(|rest| rest.split_once(" values")) else {
        return false;
    };

    let (table, columns) = target.split_at(target.find('(').unwrap_or(target.len()));
    let rows = format!(",{rows}");
    let is_row = |row: &str| {
        row.strip_prefix(',')
            .is_some_and(|row| is_list(row, is_literal))
    };
    table.trim().split('.').all(is_name)
        && (columns.is_empty() || is_list(columns, is_name))
        && rows.split_inclusive(')').all(is_row)
}

fn is_list(text: &str, is_item: fn(&str) -> bool) -> bool {
    between(text.trim(), '(', ')').is_some_and(|items| items.split(',').map(str::trim).all(is_item))
}

fn is_name(text: &str) -> bool {
    let name = between(text, '"', '"').unwrap_or(text);
    consists_of(name, |byte| byte.is_ascii_alphanumeric() || byte == b'_')
}

fn is_literal(text: &str) -> bool {
    let unsigned = text.strip_prefix('-').unwrap_or(text);
    matches!(text, "null" | "true" | "false")
        || consists_of(text, |byte| byte == b'\'')
        || unsigned
            .splitn(2, '.')
            .all(|digits| consists_of(digits, |byte| byte.is_ascii_digit()))
}

fn between(text: &str, open: char, close: char) -> Option<&str> {
    text.strip_prefix(open)?.strip_suffix(close)
}

fn consists_of(text: &str, is_allowed: fn(u8) -> bool) -> bool {
    !text.is_empty() && text.bytes().all(is_allowed)
}

/// Returns whether a table takes rows without evaluating expressions, parsing JSON or reading the catalogue.
pub(super) fn is_plain_table(schema: &Schema) -> bool {
    schema.columns.len() <= MAX_COLUMNS
        && schema.details.checks.is_empty()
        && schema.columns.iter().all(|column| {
            let subtype = schema.type_of(column).subtype;
            column.default.is_none()
                && matches!(
                    subtype,
                    Subtype::None | Subtype::Varchar(_) | Subtype::Numeric
                )
        })
}

#[cfg(test)]
mod tests {
    use super::*;
    use holdfast_columnar::sql::{Field, Type, Value};

    #[test]
    fn tables_with_defaults_checks_jsonb_or_too_many_columns_are_not_plain() {
        let table = |width: usize| {
            let mut schema = Schema::default();
            for number in 0..width {
                let name = format!("c{number}");
                schema
                    .add(Field::new(&name, Type::Text), None, Value::Null, None)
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
}
