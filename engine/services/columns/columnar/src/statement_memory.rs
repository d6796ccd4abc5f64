//! Estimates the memory that a statement needs for parsing and planning.

/// The measured peak per token of `INSERT ... VALUES`, and per space.
pub const TOKEN_BYTES: u64 = 290;
const SPACE_BYTES: u64 = 96;
/// The number of copies of the text, such as those of string literals.
pub const COPIES: u64 = 6;

/// Returns the estimate for a statement, in bytes.
pub fn statement_bytes(text: &str) -> u64 {
    let is_word = |byte: &u8| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'.' | 0x80..);
    let mut rest = text.as_bytes();
    let mut bytes = text.len() as u64 * COPIES;
    while let [first, others @ ..] = rest {
        bytes += if first.is_ascii_whitespace() {
            SPACE_BYTES
        } else {
            TOKEN_BYTES
        };
        rest = match (first, others) {
            (b'\'' | b'"', _) => after_quoted(others, *first),
            (b'-', [b'-', ..]) => after(others, b"\n"),
            (b'/', [b'*', ..]) => after(others, b"*/"),
            _ if is_word(first) => {
                &others[others.iter().take_while(|byte| is_word(byte)).count()..]
            }
            _ => others,
        };
    }
    bytes
}

fn after<'a>(text: &'a [u8], end: &[u8]) -> &'a [u8] {
    let found = text.windows(end.len()).position(|window| window == end);
    found.map_or(&[], |at| &text[at + end.len()..])
}

/// Skips a quoted text. Whether a backslash escapes a quote depends on the dialect and the literal, so such a quote ends
/// the text if a separator follows it.
fn after_quoted(mut text: &[u8], quote: u8) -> &[u8] {
    loop {
        text = match text {
            [] => return text,
            [b'\\', next, rest @ ..] if *next != quote || !matches!(rest, [b',' | b')', ..]) => {
                rest
            }
            [first, rest @ ..] if *first == quote => return rest,
            [_, rest @ ..] => rest,
        };
    }
}
