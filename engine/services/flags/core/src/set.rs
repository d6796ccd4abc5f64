use crate::{
    Answer, Reason,
    bucket::{Algorithm, Salted},
    depend::Need,
    flagd, growthbook,
    logic::Node,
    source::{Fault, Members, Source},
    unleash,
};
use rustc_hash::FxBuildHasher;
use serde_json::{Map, Value, value::RawValue};
use std::{collections::HashMap, fmt};

/// Longest name of a flag, variant or shared rule, bytes.
pub const MAX_NAME_BYTES: usize = 1024;
/// Most flags of a set.
pub const MAX_FLAGS: usize = 10_000;

/// Flags that are defined together.
#[derive(Debug, Default)]
pub struct FlagSet {
    /// By name.
    flags: Vec<Flag>,
    places: HashMap<Box<str>, usize, FxBuildHasher>,
    pub(crate) format: Format,
    pub(crate) algorithm: Algorithm,
    pub(crate) shared: Vec<Node>,
    /// Parts of the file that all flags may use, as they are written.
    pub(crate) shared_source: Box<str>,
    pub(crate) metadata: Map<String, Value>,
}

/// A format of flag files.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Format {
    /// flagd's: an object with `flags`.
    #[default]
    Flagd,
    /// Unleash's: an object with a list of `features`, as its client API gives it.
    Unleash,
    /// GrowthBook's: an object with an object of `features`, as its API gives it.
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
    /// By name.
    pub(crate) variants: Box<[(Box<str>, Value)]>,
    pub(crate) default: Option<Box<str>>,
    pub(crate) rules: Rules,
    /// Other flags that its rules ask.
    pub(crate) needs: Vec<Need>,
    /// Places users in its percentage rollouts.
    pub(crate) salted: Salted,
    pub(crate) source: Box<str>,
    pub(crate) metadata: Map<String, Value>,
}

/// The rules of a flag. They decide who gets which variant.
#[derive(Debug)]
pub(crate) enum Rules {
    /// Everybody gets the default variant.
    None,
    Logic(Node),
    Unleash(unleash::Toggle),
    GrowthBook(growthbook::Feature),
    /// The rules cannot be read, for this reason.
    Broken(String),
}

/// A variant that rules hold themselves.
#[derive(Clone, Debug)]
pub(crate) struct Variant {
    pub name: Box<str>,
    pub value: Value,
}

impl Variant {
    pub fn answer(&self, reason: Reason) -> Answer<'_> {
        Answer {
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
    /// A text.
    String,
    /// A number.
    Number,
    /// A JSON object.
    Object,
}

impl Kind {
    /// The type of a value. `None`: no flag has such values.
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
    /// Its name.
    pub fn key(&self) -> &str {
        &self.key
    }

    /// Returns false if it is switched off.
    pub fn is_on(&self) -> bool {
        self.is_on
    }

    /// The names of its variants, and their values.
    pub fn variants(&self) -> impl Iterator<Item = (&str, &Value)> {
        self.variants.iter().map(|(name, value)| (&**name, value))
    }

    /// The variant for those whom no rule gives another one. `None`: they get the caller's default.
    pub fn default_variant(&self) -> Option<&str> {
        self.default.as_deref()
    }

    /// Returns true if rules decide who gets which variant.
    pub fn has_rules(&self) -> bool {
        !matches!(self.rules, Rules::None)
    }

    /// Notes for people and programs: those of the set, and its own.
    pub fn metadata(&self) -> &Map<String, Value> {
        &self.metadata
    }

    /// The place of a variant.
    pub(crate) fn place(&self, name: &str) -> Option<usize> {
        let place = self
            .variants
            .binary_search_by(|(known, _)| (**known).cmp(name));
        place.ok()
    }

    /// The variant of a name.
    pub(crate) fn variant(&self, name: &str) -> Option<(&str, &Value)> {
        let (name, value) = &self.variants[self.place(name)?];
        Some((name, value))
    }
}

impl FlagSet {
    /// Makes a set of flags with different names.
    pub(crate) fn new(mut flags: Vec<Flag>) -> FlagSet {
        flags.sort_by(|one, other| one.key.cmp(&other.key));
        let places = flags.iter().enumerate();
        FlagSet {
            places: places
                .map(|(place, flag)| (flag.key.clone(), place))
                .collect(),
            flags,
            ..FlagSet::default()
        }
    }

    /// Reads a flag file in any [`Format`]. Returns all faults, too; whoever stores a set should refuse one with faults. Where a
    /// rule has one, the rest of the set works, as it does in flagd.
    ///
    /// # Errors
    /// When nothing of it can be used.
    pub fn read(text: &str) -> Result<(FlagSet, Vec<Fault>), Fault> {
        let source = Source(text.trim_start_matches('\u{feff}'));
        let whole = source.read()?;
        let Some(members) = Members::of(whole) else {
            return Err(source.fault(whole, "", "a flag file must be a JSON object with `flags`"));
        };
        if let Some(name) = members.repeated() {
            return Err(source.fault(whole, name, "duplicate key"));
        }
        let features = members
            .get("features")
            .filter(|_| members.get("flags").is_none());
        match features.map(RawValue::get) {
            None => flagd::read(source, whole, &members),
            Some(list) if list.starts_with('[') => unleash::read(source, &members),
            Some(_) => growthbook::read(source, &members),
        }
    }

    /// The flag of this name.
    pub fn get(&self, key: &str) -> Option<&Flag> {
        self.places.get(key).map(|place| &self.flags[*place])
    }

    /// All flags, by name.
    pub fn flags(&self) -> impl Iterator<Item = &Flag> {
        self.flags.iter()
    }

    /// Notes of the set.
    pub fn metadata(&self) -> &Map<String, Value> {
        &self.metadata
    }

    /// Returns true for a file that has nothing but what flagd knows.
    pub fn is_plain(&self) -> bool {
        let is_alone = |flag: &Flag| flag.needs.is_empty();
        self.algorithm == Algorithm::default() && self.flags.iter().all(is_alone)
    }

    /// The format of the flag file.
    pub fn format(&self) -> Format {
        self.format
    }
}
