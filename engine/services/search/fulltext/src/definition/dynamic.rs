//! Dynamic mapping: adds fields for unmapped values, following Elasticsearch's rules.

use super::error::{DocumentError, MappingError, ValueError};
use super::{
    Definition, Encoding, Kind, check_name,
    nested::{ancestors, field_type},
};
use crate::{
    date::{DateFormat, Rounding, Zone},
    legacy::Edition,
    options::{Options, fits, listed, text_of},
    source::Scalar,
};
use serde_json::{Value, json};
use std::borrow::Cow;

const SLASHED: &str = "yyyy/MM/dd HH:mm:ss||yyyy/MM/dd";

/// Validates the mapping of an object.
pub(super) fn check(options: &Options<'_>, edition: Edition) -> Result<(), MappingError> {
    if edition.has_all_options() && options.value("type") == "nested" {
        options.flag("include_in_parent")?;
        options.flag("include_in_root")?;
    } else {
        options.choice("type", &[("object", ())])?;
    }
    if edition.has_all_options() {
        options.choice("numeric_detection", &[("false", ())])?;
    }
    options.choice("dynamic", &[("true", ()), ("false", ()), ("strict", ())])?;
    options.flag("enabled")?;
    options.flag("date_detection")?;
    options.ignore(&["_meta"]);
    let source = Options::of("_source", options.value("_source"))?;
    source
        .choice("enabled", &[("true", ())])
        .and_then(|_| source.finish())?;
    for template in options.list("dynamic_templates") {
        let (name, template) = Options::of("dynamic_templates", template)?.other("one name")?;
        let template = Options::of(name, template)?;
        template.ignore(&[
            "match_mapping_type",
            "match",
            "unmatch",
            "path_match",
            "path_unmatch",
        ]);
        Options::of("mapping", template.value("mapping")).and_then(|_| template.finish())?;
    }
    Ok(options.finish()?)
}

impl Definition {
    /// Returns the definition with fields for all values of a document.
    pub(crate) fn covering(
        &self,
        scalars: &[Scalar<'_>],
    ) -> Result<Cow<'_, Definition>, DocumentError> {
        let mut next = Cow::Borrowed(self);
        for scalar in scalars.iter().filter(|scalar| scalar.json != "null") {
            let Some(field) = self.field_at(&scalar.path) else {
                cover(&mut next, &scalar.path, scalar)?;
                continue;
            };
            if field.encoding == Encoding::Vector && field.vector.dimensions.is_none() {
                let dimensions = field
                    .vector(scalar.json)
                    .map_err(ValueError::Invalid)?
                    .len();
                next.to_mut().map(
                    &scalar.path,
                    &json!({"type": "dense_vector", "dims": dimensions}),
                )?;
            }
            field
                .copy_to
                .iter()
                .try_for_each(|target| cover(&mut next, target, scalar))?;
        }
        if let Cow::Owned(next) = &mut next {
            next.read_fields()?;
            next.check_growth(self)?;
        }
        Ok(next)
    }

    /// Returns a setting from the innermost enclosing object that defines it.
    fn inherited(&self, path: &str, key: &str) -> Option<String> {
        ancestors(path).find_map(|outer| text_of(&self.mappings.get(outer)?[key]))
    }

    fn guess(&self, path: &str, scalar: &Scalar<'_>) -> Result<Value, ValueError> {
        let text = scalar.text()?;
        let is_date = |format| {
            let fits = DateFormat::new(format)
                .is_ok_and(|format| format.read(&text, &Zone::UTC, Rounding::Down).is_ok());
            fits && text.len() >= 10
                && self
                    .inherited(path, "date_detection")
                    .is_none_or(|detects| detects == "true")
        };
        let (kind, usual) = match scalar.json.as_bytes()[0] {
            b't' | b'f' => ("boolean", json!({"type": "boolean"})),
            b'"' if is_date("iso8601") => ("date", json!({"type": "date"})),
            b'"' if is_date(SLASHED) => (
                "date",
                json!({"type": "date", "format": format!("{SLASHED}||epoch_millis")}),
            ),
            b'"' => (
                "string",
                json!({"type": "text", "fields": {"keyword": {"type": "keyword", "ignore_above": 256}}}),
            ),
            _ if text.parse::<i64>().is_ok() => ("long", json!({"type": "long"})),
            _ => ("double", json!({"type": "float"})),
        };
        let name = path.rsplit('.').next().unwrap_or(path);
        let applies = |template: &&Value| {
            let names = |key: &str, text| {
                listed(&template[key])
                    .iter()
                    .filter_map(Value::as_str)
                    .any(|pattern| fits(pattern, text))
            };
            let conditions = [
                ("match_mapping_type", kind),
                ("match", name),
                ("path_match", path),
            ];
            conditions
                .iter()
                .all(|(key, text)| template[key].is_null() || names(key, text))
                && !names("unmatch", name)
                && !names("path_unmatch", path)
        };
        let templates = listed(&self.mappings[""]["dynamic_templates"])
            .iter()
            .filter_map(Value::as_object);
        let Some(template) = templates.flat_map(|named| named.values()).find(applies) else {
            return Ok(usual);
        };
        let mut mapping = template["mapping"].clone();
        if mapping["type"].is_null() || mapping["type"] == "{dynamic_type}" {
            mapping["type"] = usual["type"].clone();
        }
        Ok(mapping)
    }
}

fn cover(
    definition: &mut Cow<'_, Definition>,
    path: &str,
    scalar: &Scalar<'_>,
) -> Result<(), DocumentError> {
    if definition
        .inherited(path, "enabled")
        .is_some_and(|enabled| enabled == "false")
    {
        return Ok(());
    }
    check_name(path)?;
    let known = ancestors(path)
        .find_map(|outer| Some((outer, field_type(definition.mappings.get(outer)?))));
    match known {
        Some((outer, Some("alias"))) => {
            return Err(DocumentError::WriteToAlias {
                field: outer.to_owned(),
            });
        }
        Some((outer, Some(kind))) if outer == path || kind == Kind::Completion.name() => {
            return Ok(());
        }
        Some((outer, Some(kind))) => {
            return Err(DocumentError::UnexpectedObject {
                field: outer.to_owned(),
                kind: kind.to_owned(),
            });
        }
        Some((outer, None)) if outer == path => {
            return Err(DocumentError::UnexpectedScalar {
                path: path.to_owned(),
            });
        }
        _ => {}
    }
    match definition
        .inherited(path, "dynamic")
        .map(|dynamic| dynamic.to_lowercase())
        .as_deref()
    {
        Some("false") => Ok(()),
        Some("strict") => Err(DocumentError::StrictMapping {
            path: path.to_owned(),
        }),
        _ => {
            let mapping = definition.guess(path, scalar)?;
            Ok(definition.to_mut().map(path, &mapping)?)
        }
    }
}
