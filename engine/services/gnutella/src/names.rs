//! Sanitizes text from untrusted peers: file names and terminal output.

/// Maximum file name length. File systems allow 255 bytes, and a hash is appended on a name collision.
const MAX_NAME_BYTES: usize = 200;
const MAX_TEXT_BYTES: usize = 512;

fn is_invisible(letter: char) -> bool {
    letter.is_control() || matches!(letter, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Truncates text and replaces characters that could control a terminal.
pub(crate) fn printable(text: &str) -> String {
    text[..text.floor_char_boundary(MAX_TEXT_BYTES)].replace(is_invisible, " ")
}

/// Sanitizes a remote name into a file name: one component, not hidden, of bounded length. Returns `None` if nothing is
/// left.
pub fn file_name(remote: &str) -> Option<String> {
    let last = remote
        .rsplit(['/', '\\'])
        .next()?
        .replace(is_invisible, "_");
    let name = last
        .trim_start_matches(|letter: char| letter.is_whitespace() || ".-".contains(letter))
        .trim_end();
    if name.len() <= MAX_NAME_BYTES {
        return (!name.is_empty()).then(|| name.to_owned());
    }
    let dot = name.rfind('.').filter(|dot| name.len() - dot <= 16);
    let extension = dot.map_or("", |dot| &name[dot..]);
    let stem = &name[..name.floor_char_boundary(MAX_NAME_BYTES - extension.len())];
    Some(format!("{stem}{extension}"))
}
