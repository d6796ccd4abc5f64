//! Quotes names.

/// Reserved words, which must be quoted to be used as names.
pub(crate) const RESERVED: &str = "all and as by case default end false from group having in is isnull join limit not null on or order select table true union user when where with";

/// Quotes a name if needed, so that it parses back unchanged.
pub fn quote(name: &str) -> String {
    let is_plain = name.starts_with(|first: char| first.is_lowercase() || first == '_')
        && name
            .chars()
            .all(|letter| letter.is_lowercase() || letter.is_ascii_digit() || letter == '_');
    if is_plain && !RESERVED.split(' ').any(|word| word == name) {
        name.to_owned()
    } else {
        format!("\"{}\"", name.replace('"', "\"\""))
    }
}
