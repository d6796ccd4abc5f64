//! Parses Unleash's features and evaluates them as its client libraries do.

pub mod constraint;
pub mod export;
mod toggle;
pub(crate) mod write;

pub(crate) use toggle::{State, Toggle};

use crate::{
    Flag, FlagSet, MAX_FLAGS,
    bucket::{Algorithm, Salted},
    set::{Format, Rules},
    source::{Fault, Members, Source, items},
};
use constraint::{Constraint, ConstraintFile};
use serde::Deserialize;
use serde_json::{Map, value::RawValue};
use std::collections::BTreeMap;
use toggle::ToggleFile;

/// Constraints shared between strategies, by segment id.
type Segments = BTreeMap<i64, Vec<Constraint>>;

/// The diagnostics collected while parsing a file.
struct Diagnostics<'t> {
    source: Source<'t>,
    location: &'t RawValue,
    faults: Vec<Fault>,
}

impl Diagnostics<'_> {
    fn fault(&mut self, field: &str, reason: impl Into<String>) {
        self.faults
            .push(self.source.fault(self.location, field, reason));
    }

    /// Records a warning about a part that behaves as in Unleash's libraries, but probably not as intended.
    fn warn(&mut self, field: &str, reason: impl Into<String>) {
        let mut fault = self.source.fault(self.location, field, reason);
        fault.is_doubt = true;
        self.faults.push(fault);
    }
}

/// Parses a file from its top-level members. Also returns all diagnostics.
pub(crate) fn read(
    source: Source<'_>,
    members: &Members<'_>,
) -> Result<(FlagSet, Vec<Fault>), Fault> {
    let location = members
        .get("features")
        .expect("the format was detected by this key");
    let features = items(location).unwrap_or_default();
    if features.len() > MAX_FLAGS {
        let reason = format!("has more than {MAX_FLAGS} features");
        return Err(source.fault(location, "features", reason));
    }
    let mut diagnostics = Diagnostics {
        source,
        location,
        faults: Vec::new(),
    };
    let shared = members
        .get("segments")
        .filter(|location| location.get() != "null");
    let segments = match shared {
        Some(location) => segments(&mut diagnostics, location)?,
        None => Segments::new(),
    };
    let mut flags: BTreeMap<String, Flag> = BTreeMap::new();
    for (at, location) in features.into_iter().enumerate() {
        diagnostics.location = location;
        let file: ToggleFile = source.typed(location, &format!("features[{at}]"))?;
        let name = file.name.clone();
        let is_on = file.enabled;
        let toggle = Toggle::new(file, &segments, &mut diagnostics);
        let flag = Flag {
            key: name.as_str().into(),
            is_on,
            variants: toggle.variants(),
            default: None,
            rules: Rules::Unleash(toggle),
            needs: Vec::new(),
            salted: Salted::new(Algorithm::Unleash, &name),
            source: location.get().into(),
            metadata: Map::new(),
        };
        if flags.insert(name.clone(), flag).is_some() {
            return Err(source.fault(
                location,
                format!("features.{name}"),
                "duplicate feature name",
            ));
        }
    }
    let mut set = FlagSet::new(flags.into_values().collect());
    set.format = Format::Unleash;
    set.algorithm = Algorithm::Unleash;
    set.shared_source = shared.map_or("", RawValue::get).into();
    Ok((set, diagnostics.faults))
}

#[derive(Deserialize)]
struct SegmentFile {
    id: i64,
    #[serde(default)]
    constraints: Vec<ConstraintFile>,
}

fn segments<'t>(
    diagnostics: &mut Diagnostics<'t>,
    location: &'t RawValue,
) -> Result<Segments, Fault> {
    diagnostics.location = location;
    let files: Vec<SegmentFile> = diagnostics.source.typed(location, "segments")?;
    let all = files.into_iter().map(|file| {
        let field = format!("segments.{}", file.id);
        (
            file.id,
            Constraint::all(file.constraints, &field, diagnostics),
        )
    });
    Ok(all.collect())
}
