//! The encoding of scopes in the tables. All versions must apply commands identically, so the set of allowed characters
//! is fixed. Any other byte in a key prefix is escaped as `_` and two hexadecimal digits.

use holdfast_api::{Grant, percent_decode};

/// Encodes a scope for storage.
pub fn stored(grant: &Grant) -> String {
    let spell = |byte: u8| match byte {
        b'a'..=b'z' | b'0'..=b'9' | b':' | b'*' | b'-' => char::from(byte).to_string(),
        _ => format!("_{byte:02x}"),
    };
    grant.as_str().bytes().map(spell).collect()
}

/// Decodes a stored scope.
pub fn written(stored: &str) -> String {
    match percent_decode(&stored.replace('_', "%")) {
        Ok(bytes) => String::from_utf8_lossy(&bytes).into_owned(),
        Err(_) => stored.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scope_prefix_encoding_round_trips() {
        for (text, expected) in [
            ("kv:read", "kv:read"),
            ("kv:*:app/", "kv:*:app_2f"),
            ("kv:read:A_b %ä", "kv:read:_41_5fb_20_25_c3_a4"),
        ] {
            assert_eq!(stored(&text.parse().expect("a scope")), expected);
            assert_eq!(written(expected), text);
        }
    }
}
