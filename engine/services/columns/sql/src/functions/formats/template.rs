//! Splits a template into its patterns.

/// The patterns of a date template. Each precedes those that it starts with.
pub(super) const TIME_PATTERNS: &[&str] = &[
    "A.D.", "A.M.", "AD", "AM", "B.C.", "BC", "CC", "DAY", "DDD", "DD", "DY", "D", "FF1", "FF2",
    "FF3", "FF4", "FF5", "FF6", "FX", "HH24", "HH12", "HH", "IDDD", "ID", "IW", "IYYY", "IYY",
    "IY", "I", "J", "MI", "MM", "MONTH", "MON", "MS", "OF", "P.M.", "PM", "Q", "RM", "SSSSS",
    "SSSS", "SS", "TZH", "TZM", "TZ", "US", "WW", "W", "Y,YYY", "YYYY", "YYY", "YY", "Y",
];

pub(super) const ROMAN_MONTHS: [&str; 12] = [
    "I", "II", "III", "IV", "V", "VI", "VII", "VIII", "IX", "X", "XI", "XII",
];

/// A part of a template.
#[derive(Clone, Copy)]
pub(super) enum Item<'t> {
    Field(Field<'t>),
    /// A character that is no pattern.
    Plain(char),
    /// A character in double quotes.
    Quoted(char),
}

#[derive(Clone, Copy)]
pub(super) struct Field<'t> {
    /// The pattern in uppercase.
    pub name: &'static str,
    /// The pattern as it is written, which determines the case of a word.
    pub written: &'t str,
    /// Whether the prefix `FM` suppresses padding.
    pub is_trimmed: bool,
    /// The suffix `TH` or `th`, or nothing.
    pub ordinal: &'t str,
}

/// Returns the pattern at the start of a template. It is in one case, except that a name may be capitalized.
pub(super) fn pattern<'t>(template: &'t str, patterns: &[&'static str]) -> Option<Field<'t>> {
    let initial = template.bytes().next()?.to_ascii_uppercase();
    let mut candidates = patterns.iter().filter(|name| name.as_bytes()[0] == initial);
    candidates.find_map(|name| {
        let written = template
            .get(..name.len())
            .filter(|written| written.eq_ignore_ascii_case(name))?;
        let lowercase_from = usize::from(matches!(*name, "DAY" | "DY" | "MONTH" | "MON"));
        let is_valid = written == *name
            || !written[lowercase_from..].contains(|letter: char| letter.is_ascii_uppercase());
        is_valid.then_some(Field {
            name,
            written,
            is_trimmed: false,
            ordinal: "",
        })
    })
}

/// Returns a pattern of a date template with its prefix and suffix, and their total length.
pub(super) fn time_field(template: &str) -> Option<(Field<'_>, usize)> {
    let prefix = if ["FM", "fm", "TM", "tm"]
        .iter()
        .any(|prefix| template.starts_with(prefix))
    {
        2
    } else {
        0
    };
    let Some(field) = pattern(&template[prefix..], TIME_PATTERNS) else {
        // A prefix without a pattern is a field without a name, which is rejected.
        return (prefix > 0).then_some((
            Field {
                name: "",
                written: "",
                is_trimmed: true,
                ordinal: "",
            },
            prefix,
        ));
    };
    let end = prefix + field.name.len();
    let ordinal = template
        .get(end..end + 2)
        .filter(|suffix| matches!(*suffix, "TH" | "th"))
        .unwrap_or_default();
    Some((
        Field {
            is_trimmed: prefix > 0,
            ordinal,
            ..field
        },
        end + ordinal.len(),
    ))
}

/// Splits a template. `field` recognizes the pattern at the start of a text, and returns it with its length.
pub(super) fn items(
    mut template: &str,
    field: fn(&str) -> Option<(Field<'_>, usize)>,
) -> Vec<Item<'_>> {
    let mut items = Vec::new();
    let mut is_quoted = false;
    while !template.is_empty() {
        if let Some((field, length)) = field(template).filter(|_| !is_quoted) {
            items.push(Item::Field(field));
            template = &template[length..];
            continue;
        }
        let mut letters = template.chars();
        let letter = match letters.next() {
            Some('\\') if is_quoted || letters.as_str().starts_with('"') => {
                letters.next().or(Some('\\'))
            }
            Some('"') => {
                is_quoted = !is_quoted;
                None
            }
            letter => letter,
        };
        items.extend(letter.map(if is_quoted { Item::Quoted } else { Item::Plain }));
        template = letters.as_str();
    }
    items
}

/// Returns the English suffix of an ordinal number, in the case of its pattern.
pub(super) fn ordinal_suffix(digits: &str, pattern: &str) -> String {
    let suffix = match digits.as_bytes() {
        _ if pattern.is_empty() => "",
        [.., b'1', _] => "th",
        [.., b'1'] => "st",
        [.., b'2'] => "nd",
        [.., b'3'] => "rd",
        _ => "th",
    };
    if pattern == "TH" {
        suffix.to_uppercase()
    } else {
        suffix.into()
    }
}
