use crate::{
    FlagEvaluation, Reason,
    bucket::{Algorithm, Salted},
    depend::Dependency,
    flagd, growthbook,
    logic::Node,
    source::{Fault, Members, Source},
    unleash,
};
use rustc_hash::FxBuildHasher;
use serde_json::{Map, Value, value::RawValue};
use std::{collections::HashMap, fmt};

/// Maximum length of a flag, variant or shared rule name, in bytes.
pub const MAX_NAME_BYTES: usize = 1024;
/// Maximum number of flags in a set.
pub const MAX_FLAGS: usize = 10_000;

/// Flags that are defined together.
#[derive(Debug, Default)]
pub struct FlagSet {
    /// Sorted by name.
    flags: Vec<Flag>,
    indexes: HashMap<Box<str>, usize, FxBuildHasher>,
    pub(crate) format: Format,
    pub(crate) algorithm: Algorithm,
    pub(crate) shared: Vec<Node>,
    /// The source text of the definitions shared by all flags.
    pub(crate) shared_source: Box<str>,
    pub(crate) metadata: Map<String, Value>,
}

/// A flag file format.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Format {
    /// flagd: an object with `flags`.
    #[default]
    Flagd,
    /// Unleash: an object with a `features` list, as returned by its client API.
    Unleash,
    /// GrowthBook: an object with a `features` object, as returned by its API.
    GrowthBook,
}

impl fmt::Display for Format {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Format::Flagd => "flagd",
            Format::Unleash => "Unleash",
            Format::GrowthBook => "GrowthBook",
        })
    }
}

/// A flag.
#[derive(Debug)]
pub struct Flag {
    pub(crate) key: Box<str>,
    pub(crate) is_on: bool,
    /// Sorted by name.
    pub(crate) variants: Box<[(Box<str>, Value)]>,
    pub(crate) default: Option<Box<str>>,
    pub(crate) rules: Rules,
    /// The flags that its rules depend on.
    pub(crate) needs: Vec<Dependency>,
    /// The hasher for its percentage rollouts.
    pub(crate) salted: Salted,
    pub(crate) source: Box<str>,
    pub(crate) metadata: Map<String, Value>,
}

/// The targeting rules of a flag, which select a variant for each user.
#[derive(Debug)]
pub(crate) enum Rules {
    /// All users get the default variant.
    None,
    Logic(Node),
    Unleash(unleash::Toggle),
    GrowthBook(growthbook::Feature),
    /// The rules are invalid. Holds the error message.
    Broken(String),
}

/// A variant stored inline in a rule.
#[derive(Clone, Debug)]
pub(crate) struct Variant {
    pub name: Box<str>,
    pub value: Value,
    /// Unleash's payload or GrowthBook's tracking data, for browser SDKs. May be null.
    pub details: Value,
}

impl Variant {
    pub fn resolve(&self, reason: Reason) -> FlagEvaluation<'_> {
        FlagEvaluation {
            value: Some(&self.value),
            variant: Some(&self.name),
            reason,
            error: None,
        }
    }
}

/// The type of a flag's values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// True or false.
    Boolean,
    /// A string.
    String,
    /// A number.
    Number,
    /// A JSON object.
    Object,
}

impl Kind {
    /// Returns the type of a value, or `None` for null and arrays.
    pub fn of(value: &Value) -> Option<Kind> {
        match value {
            Value::Bool(_) => Some(Kind::Boolean),
            Value::String(_) => Some(Kind::String),
            Value::Number(_) => Some(Kind::Number),
            Value::Object(_) => Some(Kind::Object),
            Value::Null | Value::Array(_) => None,
        }
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Kind::Boolean => "booleans",
            Kind::String => "strings",
            Kind::Number => "numbers",
            Kind::Object => "objects",
        })
    }
}

impl Flag {
    /// Returns the flag's name.
    pub fn key(&self) -> &str {
        &self.key
    }

    /// Returns whether the flag is enabled.
    pub fn is_on(&self) -> bool {
        self.is_on
    }

    /// Returns the variant names and values.
    pub fn variants(&self) -> impl Iterator<Item = (&str, &Value)> {
        self.variants.iter().map(|(name, value)| (&**name, value))
    }

    /// Returns the variant used when no rule selects one, or `None` if the caller's default applies.
    pub fn default_variant(&self) -> Option<&str> {
        self.default.as_deref()
    }

    /// Returns whether the flag has targeting rules.
    pub fn has_rules(&self) -> bool {
        !matches!(self.rules, Rules::None)
    }

    /// Returns whether the flag's rules may contain a [shipped variant](crate::overlay::Shipped).
    pub fn has_shipped_variant(&self) -> bool {
        crate::overlay::Shipped::may_be_in(&self.source)
    }

    /// Returns the flags whose results this flag's rules use.
    pub fn prerequisites(&self) -> Vec<&str> {
        match &self.rules {
            Rules::Unleash(toggle) => toggle.prerequisites().collect(),
            Rules::GrowthBook(feature) => feature.prerequisites().collect(),
            _ => self.needs.iter().map(|need| &*need.flag).collect(),
        }
    }

    /// Returns the flag's metadata, merged with that of the set.
    pub fn metadata(&self) -> &Map<String, Value> {
        &self.metadata
    }

    /// Returns the index of a variant.
    pub(crate) fn variant_index(&self, name: &str) -> Option<usize> {
        let index = self
            .variants
            .binary_search_by(|(known, _)| (**known).cmp(name));
        index.ok()
    }

    /// Returns the variant called `name`.
    pub(crate) fn variant(&self, name: &str) -> Option<(&str, &Value)> {
        let (name, value) = &self.variants[self.variant_index(name)?];
        Some((name, value))
    }
}

impl FlagSet {
    /// Creates a set from flags with distinct names.
    pub(crate) fn new(mut flags: Vec<Flag>) -> FlagSet {
        flags.sort_by(|left, other| left.key.cmp(&other.key));
        let indexes = flags.iter().enumerate();
        FlagSet {
            indexes: indexes
                .map(|(index, flag)| (flag.key.clone(), index))
                .collect(),
            flags,
            ..FlagSet::default()
        }
    }

    /// Parses a flag file in any [`Format`], and also returns all diagnostics. Callers should not store a set that has
    /// errors. As in flagd, an invalid rule does not affect the rest of the set.
    ///
    /// # Errors
    /// Fails if the file as a whole is unusable.
    pub fn read(text: &str) -> Result<(FlagSet, Vec<Fault>), Fault> {
        let source = Source::new(text);
        let root = source.read()?;
        let Some(members) = Members::of(root) else {
            return Err(source.fault(root, "", "a flag file must be a JSON object with `flags`"));
        };
        if let Some(name) = members.repeated() {
            return Err(source.fault(root, name, "duplicate key"));
        }
        let features = members
            .get("features")
            .filter(|_| members.get("flags").is_none());
        match features.map(RawValue::get) {
            None => flagd::read(source, root, &members),
            Some(list) if list.starts_with('[') => unleash::read(source, &members),
            Some(_) => growthbook::read(source, &members),
        }
    }

    /// Returns the flag called `key`.
    pub fn get(&self, key: &str) -> Option<&Flag> {
        self.indexes.get(key).map(|index| &self.flags[*index])
    }

    /// Returns all flags, sorted by name.
    pub fn flags(&self) -> impl Iterator<Item = &Flag> {
        self.flags.iter()
    }

    /// Returns the set's metadata.
    pub fn metadata(&self) -> &Map<String, Value> {
        &self.metadata
    }

    /// Returns the format of the flag file.
    pub fn format(&self) -> Format {
        self.format
    }
}
