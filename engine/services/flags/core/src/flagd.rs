//! Parses flagd's flag files.

use crate::{
    Flag, FlagSet, Kind, MAX_FLAGS, MAX_NAME_BYTES,
    bucket::{Algorithm, Salted},
    compile::Compiler,
    depend,
    set::Rules,
    source::{Fault, Members, Source, items},
};
use serde_json::{Map, Value, value::RawValue};
use std::borrow::Cow;
use strsim::osa_distance;

/// The algorithms that a set can name in `$bucketing`.
const ALGORITHMS: [(&str, Algorithm); 3] = [
    ("flagd", Algorithm::Murmur3),
    ("unleash", Algorithm::Unleash),
    ("growthbook", Algorithm::GrowthBook),
];

/// Parses a file from its top-level members. Also returns all diagnostics.
pub(crate) fn read(
    source: Source<'_>,
    root: &RawValue,
    members: &Members<'_>,
) -> Result<(FlagSet, Vec<Fault>), Fault> {
    let Some(flags) = members.get("flags") else {
        return Err(source.fault(root, "flags", "is missing"));
    };
    let mut reader = Reader {
        metadata: Map::new(),
        algorithm: algorithm(source, members)?,
        compiler: Compiler::new(source),
    };
    if let Some(metadata) = members.get("metadata") {
        reader.metadata = reader.metadata("metadata", metadata)?;
    }
    if let Some(shared) = members.get("$evaluators") {
        reader.compiler.share(shared)?;
    }
    let mut all = Vec::new();
    for (key, flag) in reader.flags(flags)? {
        all.push(reader.flag(&key, flag)?);
    }
    let (shared, mut faults) = reader.compiler.finish();
    faults.extend(depend::check(&mut all));
    let mut set = FlagSet::new(all);
    set.shared = shared;
    set.shared_source = members.get("$evaluators").map_or("", RawValue::get).into();
    set.algorithm = reader.algorithm;
    set.metadata = reader.metadata;
    Ok((set, faults))
}

fn algorithm(source: Source<'_>, members: &Members<'_>) -> Result<Algorithm, Fault> {
    let Some(raw) = members.get("$bucketing") else {
        return Ok(Algorithm::default());
    };
    let name: Option<String> = serde_json::from_str(raw.get()).ok();
    let known = ALGORITHMS
        .iter()
        .find(|(known, _)| Some(*known) == name.as_deref());
    known.map(|(_, algorithm)| *algorithm).ok_or_else(|| {
        let names = ALGORITHMS.map(|(name, _)| name).join(", ");
        source.fault(raw, "$bucketing", format!("must be one of {names}"))
    })
}

struct Reader<'t> {
    metadata: Map<String, Value>,
    algorithm: Algorithm,
    compiler: Compiler<'t>,
}

/// The members of a flag.
const MEMBERS: [&str; 5] = [
    "state",
    "variants",
    "defaultVariant",
    "targeting",
    "metadata",
];

impl<'t> Reader<'t> {
    fn fault(
        &self,
        location: &RawValue,
        field: impl Into<String>,
        reason: impl Into<String>,
    ) -> Fault {
        self.compiler.source.fault(location, field, reason)
    }

    /// Returns the flags and their names, from an object or from a list of flags that each have a `key`.
    fn flags(&self, flags: &'t RawValue) -> Result<Vec<(Cow<'t, str>, &'t RawValue)>, Fault> {
        let named = match (Members::of(flags), items(flags)) {
            (Some(members), _) => members,
            (_, Some(items)) => {
                let named = items.into_iter().enumerate().map(|(at, flag)| {
                    let key = Members::of(flag).and_then(|members| members.get("key"));
                    let key = key.and_then(|key| serde_json::from_str::<String>(key.get()).ok());
                    key.map(|key| (Cow::Owned(key), flag)).ok_or_else(|| {
                        self.fault(
                            flag,
                            format!("flags[{at}].key"),
                            "is required and must be a string",
                        )
                    })
                });
                Members(named.collect::<Result<_, _>>()?)
            }
            _ => return Err(self.fault(flags, "flags", "must be an object")),
        };
        if let Some(name) = named.repeated() {
            let raw = named.0.iter().rfind(|(known, _)| known == name);
            let raw = raw.map_or(flags, |(_, flag)| *flag);
            return Err(self.fault(raw, format!("flags.{name}"), "duplicate key"));
        }
        if named.0.len() > MAX_FLAGS {
            Err(self.fault(flags, "flags", format!("has more than {MAX_FLAGS} flags")))
        } else {
            Ok(named.0)
        }
    }

    fn flag(&mut self, key: &str, flag: &'t RawValue) -> Result<Flag, Fault> {
        let field = |name: &str| format!("flags.{key}.{name}");
        if !(1..=MAX_NAME_BYTES).contains(&key.len()) {
            let reason = format!("a flag name must be 1 to {MAX_NAME_BYTES} bytes long");
            return Err(self.fault(flag, "flags", reason));
        }
        let Some(members) = Members::of(flag) else {
            return Err(self.fault(flag, format!("flags.{key}"), "must be an object"));
        };
        if let Some(name) = members.repeated() {
            return Err(self.fault(flag, field(name), "duplicate key"));
        }
        for (name, value) in &members.0 {
            // In a list of flags, `key` holds the name.
            if MEMBERS.contains(&name.as_ref()) || name == "key" {
                continue;
            }
            let plain = |name: &str| name.replace(['_', '-'], "").to_lowercase();
            let distance = |known: &str| osa_distance(&plain(known), &plain(name));
            let meant = MEMBERS.iter().find(|known| distance(known) <= 2);
            if let Some(meant) = meant {
                return Err(self.fault(
                    value,
                    field(name),
                    format!("unknown field; did you mean `{meant}`?"),
                ));
            }
            let reason = format!("has no effect (supported fields: {})", MEMBERS.join(", "));
            let mut doubt = self.fault(value, field(name), reason);
            doubt.is_doubt = true;
            self.compiler.faults.push(doubt);
        }
        let is_on = match members.get("state").map(RawValue::get) {
            None | Some("\"ENABLED\"") => true,
            Some("\"DISABLED\"") => false,
            Some(_) => {
                let raw = members.get("state").unwrap_or(flag);
                return Err(self.fault(raw, field("state"), "must be `ENABLED` or `DISABLED`"));
            }
        };
        let (variants, kind) = self.variants(key, flag, &members)?;
        let default = match members.get("defaultVariant") {
            None => None,
            Some(name) => {
                let read: Result<Option<Box<str>>, _> = serde_json::from_str(name.get());
                let Ok(read) = read else {
                    let reason = "must be the name of a variant, or null";
                    return Err(self.fault(name, field("defaultVariant"), reason));
                };
                let read = read.filter(|name| !name.is_empty());
                if let Some(unknown) = read
                    .as_ref()
                    .filter(|name| variant_index(&variants, name).is_none())
                {
                    let reason = format!("variant `{unknown}` not found");
                    let fault = self.fault(name, field("defaultVariant"), reason);
                    self.compiler.faults.push(fault);
                }
                read
            }
        };
        let mut metadata = self.metadata.clone();
        if let Some(flag_metadata) = members.get("metadata") {
            metadata.extend(self.metadata(&field("metadata"), flag_metadata)?);
        }
        let targeting = members.get("targeting").filter(|rules| !is_empty(rules));
        let raw = |name: &str| variant_index(&variants, name);
        let rules = match targeting {
            None => Rules::None,
            Some(rules) => match self.compiler.rules(&field("targeting"), rules, raw) {
                Ok(rules) => Rules::Logic(rules),
                Err(fault) => Rules::Broken(fault),
            },
        };
        let algorithm = match (self.algorithm, kind) {
            (Algorithm::Unleash, Kind::String | Kind::Number | Kind::Object) => {
                Algorithm::UnleashVariants
            }
            (algorithm, _) => algorithm,
        };
        Ok(Flag {
            key: key.into(),
            is_on,
            variants,
            default,
            rules,
            needs: std::mem::take(&mut self.compiler.needs),
            salted: Salted::new(algorithm, key),
            source: flag.get().into(),
            metadata,
        })
    }

    fn variants(
        &self,
        key: &str,
        flag: &RawValue,
        members: &Members<'t>,
    ) -> Result<(Variants, Kind), Fault> {
        let field = format!("flags.{key}.variants");
        let Some(raw) = members.get("variants") else {
            return Err(self.fault(flag, field, "is missing"));
        };
        let Some(all) = Members::of(raw) else {
            let reason = "must be an object that maps variant names to values";
            return Err(self.fault(raw, field, reason));
        };
        if let Some(name) = all.repeated() {
            return Err(self.fault(raw, format!("{field}.{name}"), "duplicate key"));
        }
        let mut variants = Vec::new();
        let mut kind = None;
        for (name, value) in all.0 {
            let field = format!("{field}.{name}");
            if !(1..=MAX_NAME_BYTES).contains(&name.len()) {
                let reason = format!("a variant name must be 1 to {MAX_NAME_BYTES} bytes long");
                return Err(self.fault(value, field, reason));
            }
            let read: Value = serde_json::from_str(value.get())
                .map_err(|_| self.fault(value, &field, "is nested too deeply"))?;
            let Some(value_kind) = Kind::of(&read) else {
                let reason = "must be a boolean, a string, a number or an object";
                return Err(self.fault(value, field, reason));
            };
            let known = *kind.get_or_insert(value_kind);
            if value_kind != known {
                let reason =
                    format!("all variants must have the same type, and the others are {known}");
                return Err(self.fault(value, field, reason));
            }
            variants.push((name.into(), read));
        }
        // Some clients read floats only if all values are floats.
        if variants
            .iter()
            .any(|(_, value): &(Box<str>, Value)| value.is_f64())
        {
            for (_, value) in &mut variants {
                *value = value.as_f64().into();
            }
        }
        variants.sort_by(|(left, _): &(Box<str>, Value), (other, _)| left.cmp(other));
        match kind {
            Some(kind) => Ok((variants.into(), kind)),
            None => Err(self.fault(raw, field, "a flag must have at least one variant")),
        }
    }

    fn metadata(&self, field: &str, raw: &RawValue) -> Result<Map<String, Value>, Fault> {
        let read: Result<Map<String, Value>, _> = serde_json::from_str(raw.get());
        let Ok(read) = read else {
            return Err(self.fault(raw, field, "must be an object"));
        };
        let is_plain = |value: &Value| value.is_string() || value.is_boolean() || value.is_number();
        match read.iter().find(|(_, value)| !is_plain(value)) {
            Some((name, _)) => {
                let reason = "must be a string, a number or a boolean";
                Err(self.fault(raw, format!("{field}.{name}"), reason))
            }
            None => Ok(read),
        }
    }
}

/// Variant names and values, sorted by name.
type Variants = Box<[(Box<str>, Value)]>;

fn variant_index(variants: &Variants, name: &str) -> Option<usize> {
    variants.iter().position(|(known, _)| **known == *name)
}

/// Returns whether the rules are empty: `null` or `{}`.
fn is_empty(rules: &RawValue) -> bool {
    rules.get() == "null" || Members::of(rules).is_some_and(|members| members.0.is_empty())
}
