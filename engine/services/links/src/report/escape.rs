//! Escapes untrusted text, so that it is never interpreted as markup.

/// Appends `text` on one line, escaped for a terminal. Characters that would move the cursor, change colours, end the
/// line or change the text direction are written as Rust escapes, such as `\u{1b}`. Backslashes are escaped too, so
/// that the output is unambiguous.
pub(super) fn terminal(text: &str, out: &mut String) {
    for c in text.chars() {
        let needs_escape = c.is_control()
            || matches!(
                c,
                '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}' | '\u{feff}'
            );
        match c {
            '\\' => out.push_str("\\\\"),
            c if needs_escape => out.extend(c.escape_default()),
            c => out.push(c),
        }
    }
}

/// Returns the first `limit` characters of `text`, and whether it was truncated.
pub(super) fn clip(text: &str, limit: usize) -> (&str, bool) {
    match text.char_indices().nth(limit) {
        Some((end, _)) => (&text[..end], true),
        None => (text, false),
    }
}
