//! Recognises inserts that are cheap enough to skip the blocking pool.
//!
//! They run on the thread of the node's other tasks, so their cost must be bounded. A short text is not enough: parsing
//! nested expressions can take exponential time, and a default value can call any function.

use holdfast_columnar::Schema;
use holdfast_sql::Subtype;

/// The maximum size of the statement.
pub const MAX_BYTES: usize = 512;
/// The maximum number of columns of the table.
pub const MAX_COLUMNS: usize = 64;

/// Returns whether the text is one short `INSERT INTO table [(columns)] VALUES` that has only literals.
pub fn is_literal_insert(text: &str) -> bool {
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
pub fn is_plain_table(schema: &Schema) -> bool {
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
