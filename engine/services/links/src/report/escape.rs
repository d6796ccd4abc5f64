//! Escapes untrusted text, so that it is never interpreted as markup.

/// Appends `text` for a terminal, on one line: what would move the cursor, change colours, end the line or turn the
/// direction of writing is written as Rust writes it, `\u{1b}`; and so is the backslash, so that what is read is what
/// was there.
pub(super) fn terminal(text: &str, out: &mut String) {
    for c in text.chars() {
        let is_odd = c.is_control()
            || matches!(
                c,
                '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}' | '\u{feff}'
            );
        match c {
            '\\' => out.push_str("\\\\"),
            c if is_odd => out.extend(c.escape_default()),
            c => out.push(c),
        }
    }
}

/// The first `limit` characters of `text`, and whether that is not all.
pub(super) fn clip(text: &str, limit: usize) -> (&str, bool) {
    match text.char_indices().nth(limit) {
        Some((end, _)) => (&text[..end], true),
        None => (text, false),
    }
}
