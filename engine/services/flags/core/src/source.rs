use serde::{
    Deserialize, Deserializer,
    de::{self, DeserializeOwned},
};
use serde_json::value::RawValue;
use std::{borrow::Cow, fmt};

/// An error or warning in a flag file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fault {
    /// The line number, starting at 1.
    pub line: usize,
    /// The field path, such as `flags.banner.variants`. Empty if the text is not valid JSON.
    pub field: String,
    /// The reason.
    pub reason: String,
    /// Whether this is only a warning: the set is valid but may not behave as intended.
    pub is_doubt: bool,
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.field.as_str() {
            "" => write!(f, "line {}: {}", self.line, self.reason),
            field => write!(f, "line {}: {field}: {}", self.line, self.reason),
        }
    }
}

/// The text of a flag file.
#[derive(Clone, Copy)]
pub(crate) struct Source<'t>(pub &'t str);

impl<'t> Source<'t> {
    /// Skips the byte order mark. A file arrives as a JSON string, and stored files may begin with one.
    pub fn new(text: &'t str) -> Self {
        Source(text.trim_start_matches('\u{feff}'))
    }

    /// Checks that the text is JSON, and returns the root value.
    pub fn read(self) -> Result<&'t RawValue, Fault> {
        serde_json::from_str(self.0).map_err(|error| {
            let text = error.to_string();
            let reason = text.split(" at line ").next().unwrap_or_default();
            let hint = match reason {
                _ if !self.0.trim_start().starts_with(['{', '[']) && self.0.contains("flags:") => {
                    "; the file looks like YAML: convert it with `yq -o json FILE`"
                }
                "key must be a string" | "trailing comma" | "expected value" => {
                    "; JSON does not allow comments or trailing commas"
                }
                _ => "",
            };
            Fault {
                line: error.line().max(1),
                field: String::new(),
                reason: format!("invalid JSON: {reason}{hint}"),
                is_doubt: false,
            }
        })
    }

    /// Creates an error located at a value in this text.
    pub fn fault(
        self,
        location: &RawValue,
        field: impl Into<String>,
        reason: impl Into<String>,
    ) -> Fault {
        Fault {
            line: self.line(location.get()),
            field: field.into(),
            reason: reason.into(),
            is_doubt: false,
        }
    }

    /// Deserializes a part of the text. `field` is its path in the file.
    pub fn typed<T: DeserializeOwned>(self, part: &RawValue, field: &str) -> Result<T, Fault> {
        let mut json = serde_json::Deserializer::from_str(part.get());
        serde_path_to_error::deserialize(&mut json).map_err(|error| {
            let path = error.path().to_string();
            let inner = error.inner();
            let field = match path.as_str() {
                "." => field.to_owned(),
                path if path.starts_with('[') => format!("{field}{path}"),
                path => format!("{field}.{path}"),
            };
            let reason = inner.to_string();
            Fault {
                line: self.line(part.get()) + inner.line().saturating_sub(1),
                field,
                reason: reason
                    .split(" at line ")
                    .next()
                    .unwrap_or_default()
                    .to_owned(),
                is_doubt: false,
            }
        })
    }

    /// Returns the byte offset of `part` within the text.
    pub fn offset(self, part: &str) -> usize {
        part.as_ptr() as usize - self.0.as_ptr() as usize
    }

    /// Returns the line on which `part` begins.
    fn line(self, part: &str) -> usize {
        let before = &self.0.as_bytes()[..self.offset(part)];
        1 + before.iter().filter(|byte| **byte == b'\n').count()
    }
}

/// The members of a JSON object in source order, including duplicates.
pub(crate) struct Members<'t>(pub Vec<(Cow<'t, str>, &'t RawValue)>);

impl<'t> Members<'t> {
    /// Parses an object. Returns `None` if the value is not an object, or a key has an unpaired surrogate.
    pub fn of(value: &'t RawValue) -> Option<Members<'t>> {
        let is_object = value.get().starts_with('{');
        is_object.then(|| serde_json::from_str(value.get()).ok())?
    }

    /// Returns the value of a member, if present.
    pub fn get(&self, name: &str) -> Option<&'t RawValue> {
        let found = self.0.iter().find(|(known, _)| known == name);
        found.map(|(_, value)| *value)
    }

    /// Returns a duplicate key, if there is one.
    pub fn repeated(&self) -> Option<&str> {
        let mut names: Vec<&str> = self.0.iter().map(|(name, _)| name.as_ref()).collect();
        names.sort_unstable();
        let pair = names.windows(2).find(|pair| pair[0] == pair[1]);
        pair.map(|pair| pair[0])
    }
}

impl<'de: 't, 't> Deserialize<'de> for Members<'t> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Members<'t>, D::Error> {
        struct Visitor;

        /// A name, borrowed if it has no escapes.
        #[derive(Deserialize)]
        struct Name<'t>(#[serde(borrow)] Cow<'t, str>);

        impl<'de> de::Visitor<'de> for Visitor {
            type Value = Members<'de>;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("an object")
            }

            fn visit_map<A: de::MapAccess<'de>>(
                self,
                mut map: A,
            ) -> Result<Members<'de>, A::Error> {
                let mut all = Vec::new();
                while let Some((Name(name), value)) = map.next_entry()? {
                    all.push((name, value));
                }
                Ok(Members(all))
            }
        }

        deserializer.deserialize_map(Visitor)
    }
}

/// Returns the items of a JSON array, or `None` if the value is not an array.
pub(crate) fn items(value: &RawValue) -> Option<Vec<&RawValue>> {
    let is_array = value.get().starts_with('[');
    is_array.then(|| serde_json::from_str(value.get()).expect("it was read as JSON"))
}
