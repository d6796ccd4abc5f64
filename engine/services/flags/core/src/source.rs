use serde::{
    Deserialize, Deserializer,
    de::{self, DeserializeOwned},
};
use serde_json::value::RawValue;
use std::{borrow::Cow, fmt};

/// A fault of a flag file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fault {
    /// The line, from 1.
    pub line: usize,
    /// The member, such as `flags.banner.variants`. Empty if the text is no JSON.
    pub field: String,
    /// The reason.
    pub reason: String,
    /// True if the set works as it is written, and probably not as it was meant.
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
    /// Checks that the text is JSON, and returns all of it.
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

    /// A fault at a value of this text.
    pub fn fault(
        self,
        place: &RawValue,
        field: impl Into<String>,
        reason: impl Into<String>,
    ) -> Fault {
        Fault {
            line: self.line(place.get()),
            field: field.into(),
            reason: reason.into(),
            is_doubt: false,
        }
    }

    /// Reads a part of the text as a type. `field` is its place in the file.
    pub fn typed<T: DeserializeOwned>(self, part: &RawValue, field: &str) -> Result<T, Fault> {
        let mut json = serde_json::Deserializer::from_str(part.get());
        serde_path_to_error::deserialize(&mut json).map_err(|error| {
            let (path, inner) = (error.path().to_string(), error.inner());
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

    /// The place at which a part of the text begins, in bytes.
    pub fn offset(self, part: &str) -> usize {
        part.as_ptr() as usize - self.0.as_ptr() as usize
    }

    /// The line on which a part of the text begins.
    fn line(self, part: &str) -> usize {
        let before = &self.0.as_bytes()[..self.offset(part)];
        1 + before.iter().filter(|byte| **byte == b'\n').count()
    }
}

/// The members of a JSON object, in order; those of the same name, too.
pub(crate) struct Members<'t>(pub Vec<(Cow<'t, str>, &'t RawValue)>);

impl<'t> Members<'t> {
    /// `None`: the value is no object, or a name in it has an unpaired surrogate.
    pub fn of(value: &'t RawValue) -> Option<Members<'t>> {
        let is_object = value.get().starts_with('{');
        is_object.then(|| serde_json::from_str(value.get()).ok())?
    }

    /// The value of a member, if there is one.
    pub fn get(&self, name: &str) -> Option<&'t RawValue> {
        let found = self.0.iter().find(|(known, _)| known == name);
        found.map(|(_, value)| *value)
    }

    /// A name that stands twice, if there is one.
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

/// The items of a JSON array. `None`: the value is none.
pub(crate) fn items(value: &RawValue) -> Option<Vec<&RawValue>> {
    let is_array = value.get().starts_with('[');
    is_array.then(|| serde_json::from_str(value.get()).expect("it was read as JSON"))
}
