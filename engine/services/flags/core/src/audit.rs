//! Checks that a new flag file contains no members that the parsers ignore.
//!
//! [`FlagSet::read`] must still accept every file that was ever stored, so it cannot become stricter.

use crate::{
    Fault, FlagSet, Format,
    cost::too_expensive,
    logic::MAX_STEPS,
    source::{Members, Source, items},
};
use serde_json::{Value, value::RawValue};
use std::collections::BTreeSet;
use strsim::osa_distance;

/// The members of one kind of JSON object. Names are separated by spaces.
struct Shape {
    /// Members that the parser implements, besides `nested`.
    read: &'static str,
    /// Members that hold an object of another shape, or a list of them.
    nested: &'static [(&'static str, &'static Shape)],
    /// Members that cannot change a result: descriptions, identifiers, and settings of analytics or of client libraries.
    inert: &'static str,
    /// Members that cannot change a result while they have this value.
    neutral: &'static [(&'static str, bool)],
    /// If any of these members is present, an unknown member is a warning. Otherwise it is an error.
    recognised_by: &'static str,
}

/// An object that affects targeting, so any unknown member is an error.
const STRICT: Shape = Shape {
    read: "",
    nested: &[],
    inert: "",
    neutral: &[],
    recognised_by: "",
};

/// The parser itself checks the members of flagd's flags and rules.
const FLAGD: Shape = Shape {
    read: "flags metadata $evaluators $bucketing",
    inert: "$schema $id $comment",
    recognised_by: "flags",
    ..STRICT
};

const UNLEASH: Shape = Shape {
    nested: &[("features", &TOGGLE), ("segments", &SEGMENT)],
    inert: "version query meta flagSetVersion",
    recognised_by: "features",
    ..STRICT
};
const TOGGLE: Shape = Shape {
    read: "name enabled",
    nested: &[
        ("strategies", &STRATEGY),
        ("variants", &VARIANT),
        ("dependencies", &DEPENDENCY),
    ],
    inert: "description type project stale impressionData createdAt createdBy createdByUserId lastSeenAt favorite tags links",
    neutral: &[("archived", false)],
    recognised_by: "enabled",
};
const STRATEGY: Shape = Shape {
    read: "name parameters segments",
    nested: &[("constraints", &CONSTRAINT), ("variants", &VARIANT)],
    inert: "id title description sortOrder featureName strategyName projectId environment milestoneId createdAt",
    neutral: &[("disabled", false)],
    ..STRICT
};
const CONSTRAINT: Shape = Shape {
    read: "contextName operator values value caseInsensitive inverted",
    ..STRICT
};
const VARIANT: Shape = Shape {
    read: "name weight payload stickiness",
    nested: &[(
        "overrides",
        &Shape {
            read: "contextName values",
            ..STRICT
        },
    )],
    inert: "weightType",
    recognised_by: "weight",
    ..STRICT
};
const DEPENDENCY: Shape = Shape {
    read: "feature enabled variants",
    ..STRICT
};
const SEGMENT: Shape = Shape {
    read: "id",
    nested: &[("constraints", &CONSTRAINT)],
    inert: "name description project createdAt createdBy",
    recognised_by: "constraints",
    ..STRICT
};

/// `features` maps names to [`FEATURE`]s. Visual experiments run in browsers and are passed through unchanged.
const GROWTHBOOK: Shape = Shape {
    read: "features savedGroups",
    inert: "status dateUpdated experiments flagSetVersion",
    recognised_by: "features",
    ..STRICT
};
const FEATURE: Shape = Shape {
    read: "defaultValue enabled",
    nested: &[("rules", &RULE)],
    inert: "id description project metadata",
    recognised_by: "defaultValue rules",
    ..STRICT
};
/// GrowthBook's libraries use the members for sticky buckets and bandits only when they are given that state.
const RULE: Shape = Shape {
    read: "condition force coverage range variations contextualVariations weights ranges namespace meta key seed \
           hashAttribute hashVersion",
    nested: &[
        (
            "parentConditions",
            &Shape {
                read: "id condition gate",
                ..STRICT
            },
        ),
        (
            "filters",
            &Shape {
                read: "seed ranges attribute hashVersion",
                ..STRICT
            },
        ),
    ],
    inert: "id name description type phase tracks metadata fallbackAttribute disableStickyBucketing bucketVersion \
            minBucketVersion contextualBanditRef",
    neutral: &[("enabled", true)],
    ..STRICT
};

impl FlagSet {
    /// Returns the reasons to reject a new file even though it parses: members that would be ignored, and rules that
    /// are too large to evaluate. `definition` is the file that the set was parsed from.
    pub fn audit(&self, definition: &str) -> Vec<Fault> {
        let source = Source::new(definition);
        // Client libraries are sent the file as a `Value`, which cannot represent all syntactically valid JSON.
        if let Err(error) = serde_json::from_str::<Value>(source.0) {
            return vec![Fault {
                line: error.line(),
                field: String::new(),
                reason: format!("unsupported JSON: {error}"),
                is_doubt: false,
            }];
        }
        let root = match source.read() {
            Ok(root) => root,
            Err(fault) => return vec![fault],
        };

        let mut audit = Audit {
            source,
            is_empty: self.flags().next().is_none(),
            reported: BTreeSet::new(),
            faults: Vec::new(),
        };
        let (shape, list) = match self.format {
            Format::Flagd => (&FLAGD, "flags"),
            Format::Unleash => (&UNLEASH, "features"),
            Format::GrowthBook => (&GROWTHBOOK, "features"),
        };
        audit.visit(root, "", shape);
        let flags = Members::of(root).and_then(|file| Members::of(file.get(list)?));
        if let Some(features) = flags.as_ref().filter(|_| self.format == Format::GrowthBook) {
            for (key, feature) in &features.0 {
                audit.visit(feature, &format!("features.{key}"), &FEATURE);
            }
        }

        if let Some(flag) = too_expensive(self) {
            let location = flags.and_then(|flags| flags.get(flag.key()));
            let reason = format!(
                "evaluation can take more than {MAX_STEPS} steps: combine the values into one `in` list, or split the flag"
            );
            let field = format!("{list}.{}", flag.key());
            audit
                .faults
                .push(source.fault(location.unwrap_or(root), field, reason));
        }
        audit.faults
    }
}

struct Audit<'t> {
    source: Source<'t>,
    /// Whether the file has no flags, so that applying it would remove all flags.
    is_empty: bool,
    /// A member is reported once, not for every flag that has it.
    reported: BTreeSet<(String, bool)>,
    faults: Vec<Fault>,
}

impl Audit<'_> {
    fn visit(&mut self, value: &RawValue, path: &str, shape: &Shape) {
        for (index, item) in items(value).into_iter().flatten().enumerate() {
            self.visit(item, &format!("{path}[{index}]"), shape);
        }
        let Some(members) = Members::of(value) else {
            return;
        };

        let mut markers = shape.recognised_by.split_whitespace();
        let is_recognised = !self.is_empty && markers.any(|name| members.get(name).is_some());
        for (name, value) in &members.0 {
            let field = || format!("{path}.{name}").trim_start_matches('.').to_owned();
            if let Some((_, inner)) = shape.nested.iter().find(|(known, _)| known == name) {
                self.visit(value, &field(), inner);
            } else if !shape.accepts(name, value) {
                let diagnosis = shape.diagnose(name);
                let is_doubt = is_recognised && diagnosis.is_none();
                if self.reported.insert((name.to_string(), is_doubt)) {
                    let reason = diagnosis.unwrap_or_else(|| {
                        let known: Vec<&str> = shape.implemented().collect();
                        format!(
                            "is not supported and has no effect (supported fields: {})",
                            known.join(", ")
                        )
                    });
                    let fault = self.source.fault(value, field(), reason);
                    self.faults.push(Fault { is_doubt, ..fault });
                }
            }
        }
    }
}

impl Shape {
    fn implemented(&self) -> impl Iterator<Item = &str> {
        let nested = self.nested.iter().map(|(name, _)| *name);
        self.read.split_whitespace().chain(nested)
    }

    fn accepts(&self, name: &str, value: &RawValue) -> bool {
        let mut known = self.implemented().chain(self.inert.split_whitespace());
        let mut neutral = self.neutral.iter();
        known.any(|known| known == name)
            || ["null", "\"\"", "[]", "{}"].contains(&value.get())
            || neutral.any(|(known, neutral_value)| {
                *known == name && value.get().parse() == Ok(*neutral_value)
            })
    }

    /// Returns the error for an unsupported member that is known to affect results.
    fn diagnose(&self, name: &str) -> Option<String> {
        if name.starts_with("encrypted") {
            return Some(
                "encrypted payloads are not supported: use an SDK connection without encryption"
                    .to_owned(),
            );
        }
        if name == "environments" {
            return Some(
                "a flag set holds one environment: apply the client API response for a single environment"
                    .to_owned(),
            );
        }

        let plain = |name: &str| name.replace(['_', '-', '$'], "").to_lowercase();
        let mut known = self.implemented();
        let meant = known.find(|known| osa_distance(&plain(known), &plain(name)) <= 1)?;
        Some(format!("unknown field; did you mean `{meant}`?"))
    }
}
