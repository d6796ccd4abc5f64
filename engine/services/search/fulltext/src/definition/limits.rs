//! The limits that an index sets on its own mappings, documents and analysis. Only those that it names apply.

use super::Definition;
use super::error::MappingError;
use crate::options::{Options, listed, text_of};
use serde_json::Value;

/// The settings under `mapping` that have a `limit`.
pub(super) const MAPPING_LIMITS: [&str; 5] = [
    "total_fields",
    "depth",
    "field_name_length",
    "nested_fields",
    "nested_objects",
];

/// The name of an option, and its default.
type SizeOption = (&'static str, usize);

/// The settings that limit the range of sizes in an analysis step, each with the step's type and the options for its lowest and
/// its highest size.
const SIZE_LIMITS: [(&str, &str, [SizeOption; 2]); 2] = [
    (
        "max_ngram_diff",
        "ngram",
        [("min_gram", 1), ("max_gram", 2)],
    ),
    (
        "max_shingle_diff",
        "shingle",
        [("min_shingle_size", 2), ("max_shingle_size", 2)],
    ),
];

fn count(value: &Value) -> Option<usize> {
    text_of(value)?.parse().ok()
}

impl Definition {
    fn check_limit(
        &self,
        name: &str,
        label: &str,
        measure: impl Fn() -> usize,
    ) -> Result<(), MappingError> {
        let limit = count(&self.settings["mapping"][name]["limit"]);
        match limit.filter(|limit| self.state.has_version_29_options && measure() > *limit) {
            Some(limit) => Err(MappingError::LimitExceeded {
                label: label.to_owned(),
                value: measure(),
                limit,
                name: name.to_owned(),
            }),
            None => Ok(()),
        }
    }

    /// Returns the names of all objects, fields, subfields and field aliases.
    fn names(&self) -> Vec<String> {
        let mut names = Vec::new();
        for (path, mapping) in self.flat_mappings() {
            let subfields = mapping["fields"].as_object().into_iter().flatten();
            names.push(path.to_owned());
            names.extend(subfields.map(|(name, _)| format!("{path}.{name}")));
        }
        names
    }

    /// Checks the limits on mappings, if there are more fields than in an earlier definition.
    pub(super) fn check_growth(&self, earlier: &Definition) -> Result<(), MappingError> {
        if self.settings["mapping"].is_null() {
            return Ok(());
        }
        let names = self.names();
        if names.len() == earlier.names().len() {
            return Ok(());
        }

        self.check_limit("total_fields", "the number of fields", || names.len())?;
        self.check_limit("field_name_length", "the length of a field name", || {
            let parts = names.iter().flat_map(|name| name.split('.'));
            parts
                .map(|part| part.encode_utf16().count())
                .max()
                .unwrap_or(0)
        })?;
        self.check_limit("depth", "the depth of a field", || {
            let depths = self.flat_mappings().map(|(path, mapping)| {
                path.split('.').count() + usize::from(super::field_type(mapping).is_none())
            });
            depths.max().unwrap_or(0)
        })?;
        self.check_limit("nested_fields", "the number of nested fields", || {
            self.flat_mappings()
                .filter(|(_, mapping)| mapping["type"] == "nested")
                .count()
        })
    }

    pub(super) fn check_nested_objects(&self, objects: usize) -> Result<(), MappingError> {
        self.check_limit("nested_objects", "the number of nested objects", || objects)
    }

    /// Checks the tokenizers and filters of all analyzers against the [`SIZE_LIMITS`].
    pub(super) fn check_analysis_limits(&self) -> Result<(), MappingError> {
        let analysis = &self.settings["analysis"];
        let analyzers = analysis["analyzer"].as_object().into_iter().flatten();
        let steps = analyzers.flat_map(|(_, analyzer)| {
            ["tokenizer", "filter"]
                .into_iter()
                .flat_map(move |section| {
                    let steps = listed(&analyzer[section]).iter();
                    steps.map(move |step| {
                        step.as_str().map_or(step, |name| &analysis[section][name])
                    })
                })
        });

        let settings = Options::of("settings", &self.settings)?;
        for (setting, kind, bounds) in SIZE_LIMITS {
            let Some(limit) = settings.count(setting)? else {
                continue;
            };
            for step in steps.clone().filter(|step| step["type"] == kind) {
                let [min, max] = bounds.map(|(key, default)| count(&step[key]).unwrap_or(default));
                let has_unigrams = kind == "shingle"
                    && text_of(&step["output_unigrams"]).is_none_or(|flag| flag == "true");
                let difference = max.saturating_sub(min) + usize::from(has_unigrams);
                if difference > limit {
                    return Err(MappingError::SizeDifference {
                        kind,
                        difference,
                        limit,
                        setting,
                    });
                }
            }
        }
        Ok(())
    }
}
