//! Formats responses as human-readable text.

use serde_json::Value;
use std::fmt::Write;

/// Formats a response with one line per field. A list page gets one line per item, with tab-separated fields.
pub fn text(reply: &Value) -> String {
    let members = match reply {
        Value::Null => return "done\n".to_owned(),
        Value::Object(members) => members,
        other => return format!("{}\n", word(other)),
    };
    if let Some(items) = items(reply) {
        return items.iter().map(row).collect();
    }
    let shown = members.iter().filter(|(_, value)| !is_empty(value));
    let shown: Vec<_> = shown.map(|(name, value)| (&**name, word(value))).collect();
    lines(&shown)
}

/// Returns the items of a page, if the response consists of a single array besides `next`.
pub fn items(reply: &Value) -> Option<&Vec<Value>> {
    let members = reply.as_object()?.iter();
    let mut others = members.filter(|(name, _)| *name != "next");
    match (others.next(), others.next()) {
        (Some((_, Value::Array(items))), None) => Some(items),
        _ => None,
    }
}

/// Formats names and values, one pair per line, with the values aligned.
pub fn lines(members: &[(&str, String)]) -> String {
    let width = members.iter().map(|(name, _)| name.chars().count()).max();
    let width = width.unwrap_or(0).max(8);
    let mut text = String::new();
    for (name, value) in members {
        writeln!(text, "{name:width$} {value}").expect("writing to a String cannot fail");
    }
    text
}

/// Formats a count with its noun: `1 file`, `2 files`.
pub fn counted(count: impl Into<u64>, noun: &str) -> String {
    let count = count.into();
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

fn row(item: &Value) -> String {
    let words: Vec<String> = match item {
        Value::Object(members) => members.values().map(word).collect(),
        other => vec![word(other)],
    };
    format!("{}\n", words.join("\t"))
}

fn is_empty(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.is_empty(),
        _ => false,
    }
}

fn word(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        Value::Array(items) => {
            let words: Vec<String> = items.iter().map(word).collect();
            words.join(" ")
        }
        other => other.to_string(),
    }
}

/// Formats one line per item, with the fields `names` separated by tabs.
pub fn columns<T: serde::Serialize>(items: &[T], names: &[&str]) -> String {
    fn cell(value: &Value) -> String {
        match value {
            Value::Null => "-".to_owned(),
            Value::String(text) => text.replace(char::is_control, " "),
            Value::Array(items) => items.iter().map(cell).collect::<Vec<_>>().join(" "),
            Value::Object(members) => members
                .iter()
                .map(|(name, member)| format!("{name}={}", cell(member)))
                .collect::<Vec<_>>()
                .join(" "),
            other => other.to_string(),
        }
    }
    let row = |item: &T| {
        let item = serde_json::to_value(item).expect("a reply encodes");
        names
            .iter()
            .map(|name| cell(&item[*name]))
            .collect::<Vec<_>>()
            .join("\t")
            + "\n"
    };
    items.iter().map(row).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn objects_render_as_field_lines_and_pages_as_rows() {
        let item = json!({"expires_at": 7, "id": "a", "note": null, "scopes": ["x", "y"]});
        assert_eq!(text(&item), "expires_at 7\nid         a\nscopes     x y\n");
        let page = json!({"things": [{"id": "a", "size": 1}, {"id": "b", "size": 2}], "next": "c"});
        assert_eq!(text(&page), "a\t1\nb\t2\n");
        assert_eq!(text(&Value::Null), "done\n");
    }
}
