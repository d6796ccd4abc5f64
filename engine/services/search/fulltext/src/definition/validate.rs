//! Validates settings and mappings before they enter the log.
//!
//! Stored definitions and logged commands bypass these checks, so anything that earlier versions accepted still loads
//! and replays identically.

use super::error::MappingError;
use super::{Definition, Format, field::read_bm25, limits::MAPPING_LIMITS};
use crate::{
    legacy::Edition,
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

impl Definition {
    /// Validates the settings and mappings of a new index.
    pub fn validate_new(settings: &Value, mappings: &Value) -> Result<(), String> {
        let empty = Definition::empty(Edition::Current);
        let next = empty.changed_in(Format::Extended, settings, mappings)?;
        Ok(empty.validate(&next)?)
    }

    /// Validates a change of this index, under the rules of an [upgraded](crate::ExtendedCommand::UpgradeTo29) store.
    pub fn validate_change(&self, settings: &Value, mappings: &Value) -> Result<(), String> {
        let next = self
            .upgraded_to_29()
            .changed_in(Format::Extended, settings, mappings)?;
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
    fn validate(&self, next: &Definition) -> Result<(), MappingError> {
        self.validate_settings(next)?;
        for (path, new) in &next.mappings {
            validate_mapping(path, self.mappings.get(path).unwrap_or(&Value::Null), new)?;
        }
        Ok(())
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

fn validate_mapping(path: &str, old: &Value, new: &Value) -> Result<(), MappingError> {
    if old == new {
        return Ok(());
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

    for (name, subfield) in Options::of("fields", &new["fields"])?.others() {
        let path = format!("{path}.{name}");
        let known = &old["fields"][name];
        let mut unsupported = ["fields", "copy_to"].into_iter();
        if let Some(key) = unsupported.find(|key| subfield[key] != known[key]) {
            return Err(MappingError::UnsupportedInSubfield { path, key });
        }
        validate_mapping(&path, known, subfield)?;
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
            validate_mapping(name, &Value::Null, &template["mapping"])?;
        }
    }
    Ok(())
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
