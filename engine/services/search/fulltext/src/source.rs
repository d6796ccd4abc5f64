//! Reads and edits document JSON as text, which preserves number formatting and member order.

use crate::options::fits;
use serde::de::{Deserialize, Deserializer, MapAccess, Visitor};
use serde_json::value::RawValue;
use std::{borrow::Cow, collections::BTreeMap, fmt};

/// The maximum nesting depth of objects and arrays in a document.
pub const MAX_NESTING: usize = 20;

/// A string, a number, a boolean or `null` of a document.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scalar<'a> {
    /// The dotted path of the value.
    pub path: Cow<'a, str>,
    /// The value as JSON.
    pub json: &'a str,
}

impl<'a> Scalar<'a> {
    /// Returns the text, unquoted and unescaped.
    pub fn text(&self) -> Result<Cow<'a, str>, String> {
        match self.json.strip_prefix('"') {
            None => Ok(self.json.into()),
            Some(rest) if !rest.contains('\\') => Ok(rest[..rest.len() - 1].into()),
            Some(_) => serde_json::from_str(self.json)
                .map_err(|error| format!("the string is not valid Unicode: {error}")),
        }
    }
}

type Member<'a> = (Cow<'a, str>, &'a str);

#[derive(serde::Deserialize)]
struct Name<'a>(#[serde(borrow)] Cow<'a, str>);

struct Members<'a>(Vec<Member<'a>>);

impl<'de> Deserialize<'de> for Members<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Members(Vec::with_capacity(8)))
    }
}

impl<'de> Visitor<'de> for Members<'de> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Self, A::Error> {
        while let Some((Name(name), value)) = map.next_entry::<Name<'de>, &RawValue>()? {
            self.0.push((name, value.get()));
        }
        Ok(self)
    }
}

/// Returns the names and the JSON of an object's members, in their order.
pub fn members(json: &str) -> Result<Vec<Member<'_>>, String> {
    let Members(members) =
        serde_json::from_str(json).map_err(|error| format!("not a JSON object: {error}"))?;
    let mut names: Vec<&str> = members.iter().map(|(name, _)| &**name).collect();
    names.sort_unstable();
    match names.windows(2).find(|pair| pair[0] == pair[1]) {
        Some(pair) => Err(format!("duplicate field [{}]", pair[0])),
        None => Ok(members),
    }
}

/// Rejects duplicate names in an object, of which a parser would keep only one. The JSON must be valid.
pub fn check_unique_names(json: &str) -> Result<(), String> {
    match json.trim_start().as_bytes().first() {
        Some(b'{') => members(json)?
            .into_iter()
            .try_for_each(|(_, json)| check_unique_names(json)),
        Some(b'[') => items(json).try_for_each(check_unique_names),
        _ => Ok(()),
    }
}

fn items(list: &str) -> impl Iterator<Item = &str> {
    serde_json::from_str::<Vec<&RawValue>>(list)
        .unwrap_or_default()
        .into_iter()
        .map(RawValue::get)
}

/// Writes an object from the names and the JSON of its members.
pub fn object<N: AsRef<str>, V: AsRef<str>>(members: impl IntoIterator<Item = (N, V)>) -> String {
    let member = |(name, json): (N, V)| {
        format!(
            "{}:{}",
            serde_json::Value::from(name.as_ref()),
            json.as_ref()
        )
    };
    format!(
        "{{{}}}",
        members
            .into_iter()
            .map(member)
            .collect::<Vec<_>>()
            .join(",")
    )
}

/// Returns all scalars of a document, in their order.
pub fn scalars(source: &str) -> Result<Vec<Scalar<'_>>, String> {
    let flattened = Flattened::new(source, &|_| Shape::Plain).map_err(|error| error.to_string())?;
    Ok(flattened.scalars)
}

/// The reason why a document cannot be flattened.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FlattenError {
    /// A message from [`members`].
    #[error("{0}")]
    Syntax(String),
    #[error("field [{path}] is nested more than {MAX_NESTING} levels deep")]
    TooDeep { path: String },
    #[error("a field name exceeds the limit of {MAX_PATH_BYTES} bytes")]
    NameTooLong,
    #[error("the document exceeds the limit of {MAX_NESTED_OBJECTS} nested objects")]
    TooManyObjects,
}

/// The treatment of the objects and arrays at a path.
#[derive(Clone, Copy)]
pub(crate) enum Shape {
    /// They are searched for scalars.
    Plain,
    /// An object or an array of numbers is one value, such as a point or a vector.
    Compound,
    /// Each object is a document of its own, on the level with this slot.
    Nested(usize),
}

/// The root of a document, or one of its nested objects.
pub(crate) struct Object<'a> {
    /// The slot of its level, or `None` for the root.
    pub level: Option<usize>,
    /// Its position among the objects at its path in its parent.
    pub offset: u32,
    /// The index of the enclosing object.
    pub parent: usize,
    pub json: &'a str,
}

/// The values of a document, each assigned to the object that contains it.
pub(crate) struct Flattened<'a> {
    pub scalars: Vec<Scalar<'a>>,
    /// The index of each scalar's object.
    pub owners: Vec<usize>,
    /// The objects, each before those that it contains. The first is the root.
    pub objects: Vec<Object<'a>>,
    /// The indexes of the nested objects, each after those that it contains.
    pub inner_first: Vec<usize>,
    /// The number of objects so far, by parent and level.
    counts: BTreeMap<(usize, usize), u32>,
}

impl<'a> Flattened<'a> {
    pub fn new(
        source: &'a str,
        shape: &dyn Fn(&str) -> Shape,
    ) -> Result<Flattened<'a>, FlattenError> {
        let members = members(source).map_err(FlattenError::Syntax)?;
        let mut flattened = Flattened {
            scalars: Vec::with_capacity(members.len()),
            owners: Vec::with_capacity(members.len()),
            objects: vec![Object {
                level: None,
                offset: 0,
                parent: 0,
                json: source,
            }],
            inner_first: Vec::new(),
            counts: BTreeMap::new(),
        };
        for (path, json) in members {
            flattened.gather(Scalar { path, json }, 0, 1, shape)?;
        }
        Ok(flattened)
    }

    fn gather(
        &mut self,
        value: Scalar<'a>,
        owner: usize,
        depth: usize,
        shape: &dyn Fn(&str) -> Shape,
    ) -> Result<(), FlattenError> {
        let path = &value.path;
        if depth > MAX_NESTING {
            return Err(FlattenError::TooDeep {
                path: path.to_string(),
            });
        }
        if path.len() > MAX_PATH_BYTES {
            return Err(FlattenError::NameTooLong);
        }

        let first = value.json.as_bytes()[0];
        let has_numbers = || {
            value.json[1..]
                .trim_start()
                .starts_with(|first: char| first == '-' || first.is_ascii_digit())
        };
        match (first, matches!(first, b'{' | b'[').then(|| shape(path))) {
            (_, None) | (b'{', Some(Shape::Compound)) => {}
            (_, Some(Shape::Compound)) if has_numbers() => {}
            (b'{', Some(own)) => {
                let inner = match own {
                    Shape::Nested(level) => self.open(level, owner, value.json)?,
                    _ => owner,
                };
                for (name, json) in members(value.json).map_err(FlattenError::Syntax)? {
                    self.gather(
                        Scalar {
                            path: format!("{path}.{name}").into(),
                            json,
                        },
                        inner,
                        depth + 1,
                        shape,
                    )?;
                }
                self.inner_first.extend((inner != owner).then_some(inner));
                return Ok(());
            }
            _ => {
                let item = |json| Scalar {
                    path: path.clone(),
                    json,
                };
                return items(value.json)
                    .try_for_each(|json| self.gather(item(json), owner, depth + 1, shape));
            }
        }
        self.scalars.push(value);
        self.owners.push(owner);
        Ok(())
    }

    /// Begins a nested object, and returns its index.
    fn open(&mut self, level: usize, parent: usize, json: &'a str) -> Result<usize, FlattenError> {
        if self.objects.len() > MAX_NESTED_OBJECTS {
            return Err(FlattenError::TooManyObjects);
        }
        let count = self.counts.entry((parent, level)).or_default();
        self.objects.push(Object {
            level: Some(level),
            offset: *count,
            parent,
            json,
        });
        *count += 1;
        Ok(self.objects.len() - 1)
    }

    /// Returns the object on a level that is or contains another.
    pub fn enclosing(&self, mut object: usize, level: Option<usize>) -> Option<usize> {
        while self.objects[object].level != level {
            object = (object > 0).then(|| self.objects[object].parent)?;
        }
        Some(object)
    }
}

/// The maximum number of nested objects in a document.
const MAX_NESTED_OBJECTS: usize = 10_000;

/// The maximum length of a field's full path.
const MAX_PATH_BYTES: usize = 512;

/// Merges the members of `change` into a document. Objects are merged, and other values replaced. Returns `None` if
/// nothing changes.
pub fn merged(source: &str, change: &str) -> Result<Option<String>, String> {
    let known = members(source)?;
    let positions: BTreeMap<&str, usize> = known
        .iter()
        .enumerate()
        .map(|(position, (name, _))| (&**name, position))
        .collect();
    let mut all: Vec<_> = known
        .iter()
        .map(|(name, json)| (name.clone(), Cow::from(*json)))
        .collect();
    let mut has_changed = false;
    for (name, new) in members(change)? {
        match positions
            .get(&*name)
            .map(|position| (*position, known[*position].1))
        {
            None => all.push((name, new.into())),
            Some((position, old)) if old.starts_with('{') && new.starts_with('{') => {
                match merged(old, new)? {
                    Some(both) => all[position].1 = both.into(),
                    None => continue,
                }
            }
            Some((_, old)) if old == new => continue,
            Some((position, _)) => all[position].1 = new.into(),
        }
        has_changed = true;
    }
    Ok(has_changed.then(|| object(all)))
}

/// Selects parts of a document by path patterns.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Selection {
    /// The paths to keep, or all paths if empty.
    pub includes: Vec<String>,
    /// The paths to exclude.
    pub excludes: Vec<String>,
}

/// Returns whether a pattern can match a member of the object at `path`, which is empty for the root.
fn can_fit_below(pattern: &str, path: &str) -> bool {
    let literal = pattern.split('*').next().unwrap_or_default();
    let continues = literal
        .strip_prefix(path)
        .is_some_and(|rest| rest.starts_with('.'));
    path.is_empty() || continues || (literal.len() < pattern.len() && path.starts_with(literal))
}

impl Selection {
    /// Returns the selected parts of an object.
    pub fn of(&self, source: &str) -> String {
        self.within(source, "", &self.includes)
            .unwrap_or_else(|| "{}".to_owned())
    }

    /// Applies the selection at `path`. `includes` is empty below an included path.
    fn within(&self, json: &str, path: &str, includes: &[String]) -> Option<String> {
        let names = |patterns: &[String]| {
            !path.is_empty() && patterns.iter().any(|pattern| fits(pattern, path))
        };
        let includes = if names(includes) { &[] } else { includes };
        let filtered = match json.trim_start().as_bytes().first() {
            _ if names(&self.excludes) => return None,
            _ if !includes.is_empty()
                && !includes.iter().any(|pattern| can_fit_below(pattern, path)) =>
            {
                return None;
            }
            _ if includes.is_empty() && self.excludes.is_empty() => return Some(json.to_owned()),
            Some(b'{') => object(members(json).ok()?.into_iter().filter_map(|(name, json)| {
                let path = if path.is_empty() {
                    name.to_string()
                } else {
                    format!("{path}.{name}")
                };
                Some((name, self.within(json, &path, includes)?))
            })),
            Some(b'[') => format!(
                "[{}]",
                items(json)
                    .filter_map(|item| self.within(item, path, includes))
                    .collect::<Vec<_>>()
                    .join(",")
            ),
            _ => return includes.is_empty().then(|| json.to_owned()),
        };
        (includes.is_empty() || filtered.len() > 2).then_some(filtered)
    }
}
