//! Parses GrowthBook's features and evaluates them as its client libraries do.

mod condition;
pub mod feature;
pub(crate) mod write;

pub(crate) use feature::{Feature, track};

use crate::{
    Flag, FlagSet, MAX_FLAGS,
    bucket::{Algorithm, Salted},
    set::{Format, Rules},
    source::{Fault, Members, Source},
};
use condition::Groups;
use feature::FeatureFile;
use serde_json::{Map, value::RawValue};

/// Parses a file from its top-level members. Also returns all diagnostics.
pub(crate) fn read(
    source: Source<'_>,
    members: &Members<'_>,
) -> Result<(FlagSet, Vec<Fault>), Fault> {
    let raw = members
        .get("features")
        .expect("the format was detected by this key");
    let Some(features) = Members::of(raw) else {
        return Err(source.fault(raw, "features", "must be a list or an object"));
    };
    if let Some(name) = features.repeated() {
        return Err(source.fault(raw, format!("features.{name}"), "duplicate key"));
    }
    if features.0.len() > MAX_FLAGS {
        let reason = format!("has more than {MAX_FLAGS} features");
        return Err(source.fault(raw, "features", reason));
    }
    let shared = members.get("savedGroups").filter(|raw| raw.get() != "null");
    let groups = match shared {
        Some(raw) => source.typed(raw, "savedGroups")?,
        None => Map::new(),
    };
    let mut groups = Groups::new(groups);
    let mut flags = Vec::new();
    let mut faults = Vec::new();
    for (key, raw) in features.0 {
        let field = format!("features.{key}");
        let file: FeatureFile = source.typed(raw, &field)?;
        let is_on = file.enabled;
        let feature = Feature::new(&key, file, &mut groups);
        faults.extend(groups.take_warnings().into_iter().map(|reason| Fault {
            is_doubt: true,
            ..source.fault(raw, field.as_str(), reason)
        }));
        flags.push(Flag {
            key: key.as_ref().into(),
            is_on,
            variants: feature.variants(),
            default: feature.default_name(),
            salted: Salted::new(Algorithm::GrowthBook, &key),
            rules: Rules::GrowthBook(feature),
            needs: Vec::new(),
            source: raw.get().into(),
            metadata: Map::new(),
        });
    }
    let mut set = FlagSet::new(flags);
    set.format = Format::GrowthBook;
    set.algorithm = Algorithm::GrowthBook;
    set.shared_source = shared.map_or("", RawValue::get).into();
    Ok((set, faults))
}
