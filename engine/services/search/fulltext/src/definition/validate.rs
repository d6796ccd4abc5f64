//! Validates settings and mappings before they enter the log.
//!
//! Stored definitions and logged commands bypass these checks, so anything that earlier versions accepted still loads
//! and replays identically.

use super::error::MappingError;
use super::{Definition, Format, field::read_bm25, limits::MAPPING_LIMITS};
use crate::{
    edition::Edition,
    options::{Options, listed, text_of},
};
use serde_json::Value;

/// Mapping options that determine the meaning of a stored value, with their defaults.
const IMMUTABLE: [(&str, &str); 5] = [
    ("similarity", ""),
    ("format", "strict_date_optional_time||epoch_millis"),
    ("null_value", ""),
    ("scaling_factor", ""),
    ("enabled", "true"),
];
/// Settings under `mapping` that are defaults for fields.
const FIELD_DEFAULTS: [(&str, &str); 2] = [("ignore_malformed", "false"), ("coerce", "true")];
/// Mapping options, with the only types on which they have an effect.
const TYPED: [(&str, &[&str]); 3] = [
    ("format", &["date", "date_nanos", "date_range"]),
    ("ignore_above", &["keyword", "wildcard"]),
    ("scaling_factor", &["scaled_float"]),
];
/// The names in a definition that may select analysis which data version 29 changed.
const CHANGED_ANALYSIS: [&str; 3] = ["english", "snowball", "elision"];

fn has_changed_analysis(value: &Value) -> bool {
    match value {
        Value::String(name) => CHANGED_ANALYSIS.contains(&name.as_str()),
        Value::Array(items) => items.iter().any(has_changed_analysis),
        Value::Object(members) => members.values().any(has_changed_analysis),
        _ => false,
    }
}

impl Definition {
    /// Returns whether a valid new index would be rejected, or behave differently, before data version 29.
    #[doc(hidden)]
    pub fn new_needs_version_29(settings: &Value, mappings: &Value) -> bool {
        let Ok(earlier) = Definition::empty(Edition::Version22).changed(settings, mappings) else {
            return true;
        };
        has_changed_analysis(settings)
            || has_changed_analysis(mappings)
            || !earlier.settings["similarity"]["default"].is_null()
            || MAPPING_LIMITS
                .iter()
                .any(|name| !earlier.settings["mapping"][name].is_null())
    }

    /// Like [`new_needs_version_29`](Self::new_needs_version_29), for a change of this index.
    #[doc(hidden)]
    pub fn needs_version_29(&self, settings: &Value, mappings: &Value) -> bool {
        if self.state.has_version_29_options {
            return false;
        }
        let upgraded = self.upgraded_to_29();
        let Ok(next) = upgraded.changed_in(Format::Extended, settings, mappings) else {
            return false;
        };
        let is_changed = |name| next.settings["mapping"][name] != self.settings["mapping"][name];
        let is_affected = MAPPING_LIMITS.into_iter().any(is_changed)
            || next.fields.iter().any(|field| field.format.has_sections());
        is_affected && upgraded.validate_change(settings, mappings).is_ok()
    }

    /// Validates the settings and mappings of a new index. Returns whether they need an
    /// [`ExtendedCommand`](crate::ExtendedCommand).
    pub fn validate_new(settings: &Value, mappings: &Value) -> Result<bool, String> {
        Ok(Definition::validate_new_in(
            Edition::Current,
            settings,
            mappings,
        )?)
    }

    pub(crate) fn validate_new_in(
        edition: Edition,
        settings: &Value,
        mappings: &Value,
    ) -> Result<bool, MappingError> {
        let empty = Definition::empty(edition);
        let next = empty.changed_in(Format::Extended, settings, mappings)?;
        let has_defaults = FIELD_DEFAULTS
            .iter()
            .any(|(key, _)| !next.settings["mapping"][key].is_null());
        Ok(empty.validate(&next)? || has_defaults)
    }

    /// Returns whether a change is valid only once the store has been [upgraded](crate::ExtendedCommand::Upgrade).
    pub fn needs_upgrade(&self, settings: &Value, mappings: &Value) -> bool {
        !self.state.edition.has_all_options()
            && self.validate_change(settings, mappings).is_err()
            && self.upgraded().validate_change(settings, mappings).is_ok()
    }

    /// Like [`needs_upgrade`](Self::needs_upgrade), for a new index.
    pub fn new_needs_upgrade(settings: &Value, mappings: &Value) -> bool {
        Definition::validate_new_in(Edition::Original, settings, mappings).is_err()
            && Definition::validate_new(settings, mappings).is_ok()
    }

    /// Like [`validate_new`](Self::validate_new), for a change of this index.
    pub fn validate_change(&self, settings: &Value, mappings: &Value) -> Result<bool, String> {
        let next = self.changed_in(Format::Extended, settings, mappings)?;
        check_unchanged(
            "index.mapping",
            &self.settings["mapping"],
            &next.settings["mapping"],
            &FIELD_DEFAULTS,
        )?;
        if next.settings["similarity"]["default"] != self.settings["similarity"]["default"] {
            return Err(
                "[index.similarity.default] cannot be changed; reindex into a new index".to_owned(),
            );
        }
        Ok(self.validate(&next)?)
    }

    /// Validates only what changed, so that an index with an option that is now rejected can still be updated.
    fn validate(&self, next: &Definition) -> Result<bool, MappingError> {
        self.validate_settings(next)?;
        let mut is_extended = false;
        for (path, new) in &next.mappings {
            is_extended |=
                validate_mapping(path, self.mappings.get(path).unwrap_or(&Value::Null), new)?;
        }
        Ok(is_extended)
    }

    fn validate_settings(&self, next: &Definition) -> Result<(), MappingError> {
        let is_changed = |name: &str| next.settings[name] != self.settings[name];
        if is_changed("sort") && !next.settings["sort"].is_null() {
            return Err(MappingError::IndexSort);
        }
        if is_changed("search") {
            let search = Options::of("index.search", &next.settings["search"])?;
            // These tune logging, refreshes and threads.
            search.ignore(&["slowlog", "idle", "concurrent", "concurrent_segment_search"]);
            search.finish()?;
        }
        let similarity = &next.settings["similarity"]["default"];
        if *similarity != self.settings["similarity"]["default"] {
            read_bm25("default", similarity)?;
        }
        if ["analysis", "max_ngram_diff", "max_shingle_diff"]
            .into_iter()
            .any(is_changed)
        {
            next.check_analysis_limits()?;
        }
        if is_changed("query") {
            let query = Options::of("index.query", &next.settings["query"])?;
            query.texts("default_field")?;
            query.finish()?;
        }
        if is_changed("mapping") {
            let mapping = Options::of("index.mapping", &next.settings["mapping"])?;
            for (key, _) in FIELD_DEFAULTS {
                mapping.flag(key)?;
            }
            for name in MAPPING_LIMITS {
                let options = Options::of(name, mapping.value(name))?;
                options.count("limit")?;
                options.finish()?;
            }
            mapping.finish()?;
        }
        Ok(())
    }
}

fn validate_mapping(path: &str, old: &Value, new: &Value) -> Result<bool, MappingError> {
    if old == new {
        return Ok(false);
    }
    if !old.is_null() {
        check_unchanged(path, old, new, &IMMUTABLE)?;
        if needs_extension(old) || needs_extension(new) {
            check_unchanged(
                path,
                old,
                new,
                &[("type", ""), ("index_options", "positions")],
            )?;
        }
    }

    validate_options(path, old, new)?;

    let mut is_extended = needs_extension(new);
    for (name, subfield) in Options::of("fields", &new["fields"])?.others() {
        let path = format!("{path}.{name}");
        let known = &old["fields"][name];
        let mut unsupported = ["fields", "copy_to"].into_iter();
        if let Some(key) = unsupported.find(|key| subfield[key] != known[key]) {
            return Err(MappingError::UnsupportedInSubfield { path, key });
        }
        is_extended |= validate_mapping(&path, known, subfield)? || new["type"] == "completion";
    }

    if new["dynamic_templates"] != old["dynamic_templates"] {
        let templates = listed(&new["dynamic_templates"])
            .iter()
            .filter_map(Value::as_object);
        for (name, template) in templates.flatten() {
            if template["match_mapping_type"] == "object" {
                return Err(MappingError::ObjectTemplate { name: name.clone() });
            }
            if template["mapping"].to_string().contains("{name}") {
                return Err(MappingError::NamePlaceholder { name: name.clone() });
            }
            is_extended |= validate_mapping(name, &Value::Null, &template["mapping"])?;
        }
    }
    Ok(is_extended)
}

/// Rejects new options that the field would ignore.
fn validate_options(path: &str, old: &Value, new: &Value) -> Result<(), MappingError> {
    // A dynamic template may leave the type open.
    let Some(kind) = new["type"]
        .as_str()
        .filter(|kind| *kind != "{dynamic_type}")
    else {
        return Ok(());
    };
    for (key, kinds) in TYPED {
        if new[key] != old[key] && !kinds.contains(&kind) {
            return Err(MappingError::UnsupportedForType {
                path: path.to_owned(),
                kind: kind.to_owned(),
                key,
            });
        }
    }
    if kind != "dense_vector" && new["index_options"] != old["index_options"] {
        let choices = ["docs", "freqs", "positions", "offsets"].map(|name| (name, ()));
        Options::of(path, new)?.choice("index_options", &choices)?;
    }
    Ok(())
}

fn needs_extension(mapping: &Value) -> bool {
    match mapping["type"].as_str() {
        Some("scaled_float" | "search_as_you_type") => true,
        Some("keyword" | "wildcard") => false,
        _ => mapping["index_options"] == "docs",
    }
}

fn check_unchanged(
    path: &str,
    old: &Value,
    new: &Value,
    options: &[(&str, &str)],
) -> Result<(), MappingError> {
    for (key, default) in options {
        let [old, new] =
            [old, new].map(|mapping| text_of(&mapping[key]).unwrap_or((*default).to_owned()));
        let is_same_number = old
            .parse::<f64>()
            .is_ok_and(|number| new.parse() == Ok(number));
        // Formats are tried in order, so appending one changes no stored date.
        let is_appended = *key == "format" && new.starts_with(&format!("{old}||"));
        if old != new && !is_same_number && !is_appended {
            return Err(MappingError::ImmutableOption {
                key: (*key).to_owned(),
                path: path.to_owned(),
                old,
                new,
            });
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::{Definition, Format};
    use holdfast_lucene::Number;
    use serde_json::{Value, json};

    #[test]
    fn fields_of_earlier_versions_are_indexed_as_before() {
        let mappings = |name: &str| {
            let scaled = json!({"type": "scaled_float", "scaling_factor": 10});
            json!({"properties": {name: {"properties": {"price": scaled, "title": {"type": "search_as_you_type"}}}}})
        };
        let settings = json!({"mapping.source.mode": "synthetic"});
        assert!(Definition::validate_new(&settings, &Value::Null).is_err());

        let old = Definition::restore(settings, &mappings("old"), &[]).expect("it loads");
        assert_eq!(old.saved_settings(), *old.settings());
        assert_eq!(
            old.validate_change(&Value::Null, &mappings("old")),
            Ok(false)
        );
        assert_eq!(
            old.validate_change(&Value::Null, &mappings("new")),
            Ok(true)
        );

        let both = old
            .changed_in(Format::Extended, &Value::Null, &mappings("new"))
            .expect("it is valid");
        let order: Vec<String> = both
            .fields()
            .iter()
            .map(|field| field.name.clone())
            .collect();
        let restored =
            Definition::restore(both.saved_settings(), &both.mappings(), &order).expect("it loads");
        for definition in [both, restored] {
            let stored = |name| {
                definition
                    .known(name)
                    .and_then(|field| field.number("1.26"))
            };
            assert_eq!(stored("old.price"), Ok(Number::Real(1.26)));
            assert_eq!(stored("new.price"), Ok(Number::Real(1.3)));
            assert!(definition.field("old.title._2gram").is_none());
            assert!(definition.field("new.title._2gram").is_some());
        }
    }
}
