//! The settings and fields of an index, in Elasticsearch's format, so that an index can be migrated there.

mod document;
mod dynamic;
mod encoding;
mod error;
mod field;
mod limits;
mod metadata;
mod nested;
mod query_builder;
mod state;
mod validate;
mod vector;

use crate::{
    Analyzer,
    analysis::Analyzers,
    date::duration,
    legacy::Edition,
    options::{Options, instead, listed, text_of},
    part::layout,
    source::MAX_NESTING,
};
pub(crate) use document::{Prepared, completion_key};
pub(crate) use encoding::{Bounds, parse_hex};
pub use encoding::{Relation, network};
pub(crate) use error::{DocumentError, MappingError};
pub use field::{Encoding, Field, Kind};
pub(crate) use metadata::{METADATA, ROUTING};
use nested::field_type;
pub use query_builder::{Context, FieldStrategy, Mismatch, QueryBuilder};
use serde_json::{Map, Value, json};
use state::State;
use std::{collections::BTreeMap, sync::Arc};
pub(crate) use vector::{Similarity, length};

/// The maximum number of fields and objects in an index.
const MAX_FIELDS: usize = 2000;
/// The default for the setting `history`: how long earlier versions stay readable.
const HISTORY: &str = "15m";
/// The name of the document id field, which has slot 0.
pub const ID: &str = "_id";
/// The date field that each document of a data stream has.
pub(crate) const TIMESTAMP: &str = "@timestamp";

/// The key of `extended_from` in the saved settings. Earlier releases reject it, and therefore do not open the index.
const EXTENDED_FROM: &str = "extended_from";

/// The key of the [`State`] in the saved settings.
const STATE: &str = "saved_state";

/// The indexing format of new fields.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Format {
    /// The format from before data version 17, unless the index already has extended fields.
    Original,
    /// The format that applies all mapping options.
    Extended,
}

/// The settings and fields of an index. Fields are only ever added.
#[derive(Clone)]
pub struct Definition {
    settings: Value,
    /// The mapping of each field and object by path, without `properties`. The document root has the empty path.
    mappings: BTreeMap<String, Value>,
    pub(crate) analyzers: Arc<Analyzers>,
    fields: Vec<Field>,
    slots: BTreeMap<String, usize>,
    pub(crate) schema: tantivy::schema::Schema,
    /// The retention of earlier versions, in milliseconds.
    pub(crate) history: i64,
    /// The first slot of [`Format::Extended`].
    pub(crate) extended_from: Option<usize>,
    pub(crate) state: State,
}

impl Definition {
    /// Parses `settings` and `mappings` in the format of the Elasticsearch API. Both may be `null`.
    pub fn new(settings: &Value, mappings: &Value) -> Result<Definition, String> {
        Definition::empty(Edition::Current).changed(settings, mappings)
    }

    /// Returns the initial state, without even the id field, which the first change adds.
    pub fn empty(edition: Edition) -> Definition {
        Definition {
            settings: json!({}),
            mappings: BTreeMap::new(),
            analyzers: Arc::new(Analyzers::unchecked(&Value::Null, edition)),
            fields: Vec::new(),
            slots: BTreeMap::new(),
            schema: layout::schema(&[]),
            history: 0,
            extended_from: edition.has_all_options().then_some(0),
            state: State {
                edition,
                has_version_29_options: edition == Edition::Current,
                ..State::default()
            },
        }
    }

    /// Returns the settings in the form that [`restore`](Self::restore) reads.
    pub fn saved_settings(&self) -> Value {
        let mut settings = self.settings.clone();
        if let Some(slot) = self.extended_from {
            settings[EXTENDED_FROM] = slot.into();
        }
        if self.state.edition.has_all_options() {
            settings[STATE] = json!(self.state);
        }
        settings
    }

    /// Restores a definition whose first slots hold the fields in `order`.
    pub fn restore(
        mut settings: Value,
        mappings: &Value,
        order: &[String],
    ) -> Result<Definition, MappingError> {
        let extended_from = settings
            .as_object_mut()
            .and_then(|settings| settings.remove(EXTENDED_FROM)?.as_u64());
        let state = match settings
            .as_object_mut()
            .and_then(|settings| settings.remove(STATE))
        {
            Some(state) => serde_json::from_value(state).map_err(MappingError::SavedState)?,
            None => State {
                edition: Edition::Original,
                ..State::default()
            },
        };
        let edition = state.edition;
        let empty = Definition {
            state,
            slots: order.iter().cloned().zip(0..).collect(),
            extended_from: extended_from.map(|slot| slot as usize),
            ..Definition::empty(edition)
        };
        // The limits are not checked, because one may have been lowered after the fields were added.
        empty.merged(Format::Original, &settings, mappings)
    }

    /// Returns the definition with additional settings and mappings.
    ///
    /// # Errors
    /// Fails if they are malformed, or would change how existing documents are indexed.
    pub fn changed(&self, settings: &Value, mappings: &Value) -> Result<Definition, String> {
        Ok(self.changed_in(Format::Original, settings, mappings)?)
    }

    /// Like [`changed`](Self::changed), with the format of the new fields.
    pub fn changed_in(
        &self,
        format: Format,
        settings: &Value,
        mappings: &Value,
    ) -> Result<Definition, MappingError> {
        let next = self.merged(format, settings, mappings)?;
        next.check_growth(self).map(|()| next)
    }

    fn merged(
        &self,
        format: Format,
        settings: &Value,
        mappings: &Value,
    ) -> Result<Definition, MappingError> {
        let mut next = self.clone();
        if format == Format::Extended {
            next.extended_from.get_or_insert(self.fields.len());
        }
        change_settings(&mut next.settings, settings)?;
        let options = Options::of("settings", &next.settings)?;
        next.history = duration(options.text("history")?.as_deref().unwrap_or(HISTORY))?;
        if *options.value("analysis") != self.settings["analysis"] {
            next.analyzers = Arc::new(Analyzers::new(
                options.value("analysis"),
                self.state.edition,
            )?);
        }
        options.count("max_result_window")?;
        if self.state.edition.has_all_options() {
            state::check_settings(&options)?;
        }
        // Read elsewhere. `validate` checks their members.
        options.ignore(&["query", "mapping"]);
        // These control shard placement, storage and refresh. They are ignored, because every node has all documents,
        // and writes are durable and searchable immediately.
        options.ignore(&[
            "number_of_shards",
            "number_of_replicas",
            "auto_expand_replicas",
            "refresh_interval",
            "codec",
            "translog",
            "merge",
            "routing",
        ]);
        // Checked by `validate`.
        options.ignore(&["max_ngram_diff", "max_shingle_diff"]);
        // This limits the text that is analysed for highlighting, but all of it is here.
        options.ignore(&["highlight"]);
        options.finish()?;
        next.map("", mappings)?;
        next.read_fields().map(|()| next)
    }

    /// Recursively adds the mapping of a field or an object.
    fn map(&mut self, path: &str, mapping: &Value) -> Result<(), MappingError> {
        let options = Options::of(if path.is_empty() { "mappings" } else { path }, mapping)?;
        let properties = Options::of("properties", options.value("properties"))?.others();
        let mut own: Map<String, Value> = options
            .others()
            .into_iter()
            .map(|(key, value)| (key.to_owned(), value.clone()))
            .collect();
        own.retain(|key, value| !value.is_null() && (key != "type" || value != "object"));
        own.values().try_for_each(|value| check_depth(value, 0))?;
        let has_all_options = self.state.edition.has_all_options();
        let type_name = own
            .get("type")
            .filter(|_| has_all_options)
            .and_then(Value::as_str);
        let is_nested = type_name == Some("nested");
        let is_object = path.is_empty() || is_nested || !own.contains_key("type");
        if is_object {
            dynamic::check(&options, self.state.edition)?;
        } else if type_name == Some("alias") {
            options.ignore(&["type"]);
            options.required("path").and_then(|_| options.finish())?;
        } else {
            Field::read(path, 0, &own.clone().into(), &self.analyzers)?;
        }
        let known_type = self.mappings.get(path).map(|known| known["type"].as_str());
        if is_nested && (path.is_empty() || known_type == Some(None)) {
            return Err(MappingError::ObjectToNested {
                path: path.to_owned(),
            });
        }
        if known_type
            .flatten()
            .is_some_and(|known| (known == "alias") != (type_name == Some("alias")))
            && !is_object
        {
            return Err(MappingError::AliasConflict {
                path: path.to_owned(),
            });
        }
        if let Some((parent, _)) = path.rsplit_once('.') {
            self.map(parent, &Value::Null)?;
        }
        if self
            .mappings
            .get(path)
            .is_some_and(|known| field_type(known).is_none() != is_object)
        {
            return Err(MappingError::ObjectConflict {
                path: path.to_owned(),
            });
        }
        if let Some(Value::Object(known)) = self.mappings.remove(path) {
            if let (Some(Value::Object(old)), Some(Value::Object(new))) =
                (known.get("fields"), own.get_mut("fields"))
            {
                *new = old.clone().into_iter().chain(new.clone()).collect();
            }
            own = known.into_iter().chain(own).collect();
        }
        self.mappings.insert(path.to_owned(), own.into());
        check_count(self.mappings.len())?;
        for (name, mapping) in properties {
            let inner = if path.is_empty() {
                name.to_owned()
            } else {
                format!("{path}.{name}")
            };
            check_name(&inner).and_then(|()| self.map(&inner, mapping))?;
        }
        Ok(())
    }

    /// Returns the slot of a field, allocating the next one if the field is new.
    fn slot(&mut self, name: &str) -> Result<usize, MappingError> {
        let next = self.slots.len();
        check_count(next)?;
        Ok(*self.slots.entry(name.to_owned()).or_insert(next))
    }

    fn read_field(&mut self, name: &str, mapping: &Value) -> Result<Field, MappingError> {
        let slot = self.slot(name)?;
        let mut field = Field::read(name, slot, mapping, &self.analyzers)?;
        if field.format.has_sections() && !self.state.has_version_29_options {
            return Err(MappingError::OptionalSections {
                name: name.to_owned(),
            });
        }
        if self.extended_from.is_some_and(|first| slot >= first) {
            field.extend(mapping, &self.settings)?;
        }
        if self.state.edition == Edition::Current {
            field.inherit_similarity(mapping, &self.settings)?;
        }
        Ok(field)
    }

    /// Reads the field at a path, followed by its subfields.
    fn read_with_subfields(
        &mut self,
        path: &str,
        mapping: &Value,
    ) -> Result<Vec<Field>, MappingError> {
        let mut fields = vec![self.read_field(path, mapping)?];
        for (name, mapping) in Options::of("fields", &mapping["fields"])?.others() {
            fields.push(self.read_field(&format!("{path}.{name}"), mapping)?);
        }

        let shingled: Vec<Field> = fields
            .iter()
            .filter(|field| field.extension.has_shingles)
            .cloned()
            .collect();
        for (base, size) in shingled.iter().flat_map(|base| [(base, 2), (base, 3)]) {
            let name = format!("{}._{size}gram", base.name);
            if fields.iter().all(|field| field.name != name) {
                fields.push(Field {
                    slot: self.slot(&name)?,
                    name,
                    analyzer: Arc::new(base.analyzer.shingled(size)),
                    search_analyzer: Arc::new(base.search_analyzer.shingled(size)),
                    ..base.clone()
                });
            }
        }

        let level = self.level_around(path);
        let included_in = self.including_levels(path);
        for field in &mut fields {
            field.level = level;
            field.included_in = included_in.clone();
        }
        fields[0].subfields = fields[1..].iter().map(|field| field.slot).collect();
        for subfield in &mut fields[1..] {
            path.clone_into(&mut subfield.path);
        }
        fields[0]
            .copy_to
            .iter()
            .try_for_each(|target| check_name(target))?;
        Ok(fields)
    }

    /// Rebuilds all fields from their mappings, and allocates slots for new ones.
    fn read_fields(&mut self) -> Result<(), MappingError> {
        let mut fields = vec![self.read_field(ID, &json!({"type": "keyword"}))?];
        // An object sorts before its members, so each level has its slot before the fields in it are read.
        for (path, mapping) in &self.mappings.clone() {
            match mapping["type"].as_str() {
                None => {}
                Some("nested") => fields.push(self.level_field(path)?),
                Some("alias") => self.check_field_alias(path, mapping)?,
                Some(_) => fields.extend(self.read_with_subfields(path, mapping)?),
            }
        }
        fields.extend(self.routing_slot().map(metadata::routing_field));

        fields.sort_by_key(|field| field.slot);
        for (old, new) in self.fields.iter().zip(&fields) {
            if old.kind != new.kind
                || old.analyzer != new.analyzer
                || old.is_indexed != new.is_indexed
                || old.extension != new.extension
                || old.encoded_type != new.encoded_type
                || old.included_in != new.included_in
                || old.vector.similarity != new.vector.similarity
                || old
                    .vector
                    .dimensions
                    .is_some_and(|count| new.vector.dimensions != Some(count))
                || old.bm25 != new.bm25
            {
                let name = &old.name;
                let kind = old.type_name();
                return Err(MappingError::FieldChanged {
                    name: name.clone(),
                    kind: kind.to_owned(),
                });
            }
        }
        self.schema = layout::schema(&fields);
        self.fields = fields;
        Ok(())
    }

    fn check_field_alias(&self, name: &str, mapping: &Value) -> Result<(), MappingError> {
        let target = mapping["path"].as_str().unwrap_or_default();
        let subfield = target
            .rsplit_once('.')
            .and_then(|(outer, name)| self.mappings.get(outer)?["fields"].get(name));
        match self.mappings.get(target).or(subfield).and_then(field_type) {
            None | Some("alias") => Err(MappingError::InvalidAliasTarget {
                name: name.to_owned(),
                target: target.to_owned(),
            }),
            Some(_) => Ok(()),
        }
    }

    /// Returns the mapping of each field and object by path, without its `properties`.
    pub fn flat_mappings(&self) -> impl Iterator<Item = (&str, &Value)> {
        self.mappings
            .iter()
            .filter(|(path, _)| !path.is_empty())
            .map(|(path, mapping)| (path.as_str(), mapping))
    }

    /// Returns the settings, without the `index.` prefix.
    pub fn settings(&self) -> &Value {
        &self.settings
    }

    /// Returns the `_meta` of the mappings.
    pub fn meta(&self) -> &Value {
        self.mappings
            .get("")
            .map_or(&Value::Null, |root| &root["_meta"])
    }

    /// Returns the mappings, including dynamically added fields.
    pub fn mappings(&self) -> Value {
        let mut root = Value::Null;
        // An object sorts before its members.
        for (path, mapping) in &self.mappings {
            let names = path.split('.').filter(|name| !name.is_empty());
            let target = names.fold(&mut root, |outer, name| &mut outer["properties"][name]);
            *target = mapping.clone();
            if !path.is_empty() && mapping["type"].is_null() {
                target["properties"] = json!({});
            }
        }
        root
    }

    /// Returns all fields, indexed by slot.
    pub fn fields(&self) -> &[Field] {
        &self.fields
    }

    /// Returns the field with this name or alias.
    pub fn field(&self, name: &str) -> Option<&Field> {
        let target = || self.slots.get(self.mappings.get(name)?["path"].as_str()?);
        self.fields.get(*self.slots.get(name).or_else(target)?)
    }

    /// Returns the field with this name, or an error that suggests known names.
    pub fn known(&self, name: &str) -> Result<&Field, String> {
        let names = || {
            self.slots
                .keys()
                .map(String::as_str)
                .filter(|name| !name.starts_with('.'))
                .collect::<Vec<_>>()
        };
        self.field(name)
            .ok_or_else(|| format!("unknown field [{name}]{}", instead(name, &names())))
    }

    /// Returns the analyzer with this name or definition.
    pub fn analyzer(&self, definition: &Value) -> Result<Arc<Analyzer>, String> {
        match definition.as_str() {
            Some(name) => Ok(self.analyzers.named(name)?),
            None => Ok(Arc::new(self.analyzers.build(definition)?)),
        }
    }

    /// Returns the setting `query.default_field`.
    pub fn default_fields(&self) -> Vec<String> {
        listed(&self.settings["query"]["default_field"])
            .iter()
            .filter_map(text_of)
            .collect()
    }
}

fn check_count(fields: usize) -> Result<(), MappingError> {
    if fields > MAX_FIELDS {
        Err(MappingError::TooManyFields { limit: MAX_FIELDS })
    } else {
        Ok(())
    }
}

/// Bounds the nesting, so that the saved definition can be read again.
fn check_depth(value: &Value, depth: usize) -> Result<(), MappingError> {
    match value {
        _ if depth > MAX_NESTING => Err(MappingError::SettingTooDeep),
        Value::Array(items) => items
            .iter()
            .try_for_each(|item| check_depth(item, depth + 1)),
        Value::Object(members) => members
            .values()
            .try_for_each(|member| check_depth(member, depth + 1)),
        _ => Ok(()),
    }
}

fn check_name(path: &str) -> Result<(), MappingError> {
    if let Some(name @ (ID | "_index" | "_source" | "_version" | "_seq_no")) =
        path.split('.').next()
    {
        return Err(MappingError::MetadataField {
            name: name.to_owned(),
        });
    }
    if path.split('.').count() > MAX_NESTING || path.split('.').any(|name| name.trim().is_empty()) {
        Err(MappingError::InvalidName {
            path: path.to_owned(),
        })
    } else {
        Ok(())
    }
}

/// Applies a change to settings. Dots in names denote nested objects, and the prefix `index.` is optional.
pub fn change_settings(settings: &mut Value, change: &Value) -> Result<(), String> {
    for (key, value) in Options::of("settings", change)?.others() {
        let path: Vec<&str> = key.split('.').skip_while(|name| *name == "index").collect();
        set(settings, &path, value, 0)?;
    }
    Ok(())
}

/// Sets or removes a setting.
fn set(
    settings: &mut Value,
    path: &[&str],
    value: &Value,
    depth: usize,
) -> Result<(), MappingError> {
    check_depth(value, depth)?;
    match (path, value) {
        ([], Value::Object(members)) => {
            members.iter().try_for_each(|(key, value)| {
                set(settings, &key.split('.').collect::<Vec<_>>(), value, depth)
            })?;
        }
        ([], _) if depth == 0 => return Err(MappingError::IndexNotObject),
        ([], _) => *settings = value.clone(),
        ([name, rest @ ..], _) => {
            let mut members = match settings.take() {
                Value::Object(members) => members,
                _ => Map::new(),
            };
            let mut inner = members.remove(*name).unwrap_or_default();
            set(&mut inner, rest, value, depth + 1)?;
            members.extend(Some(((*name).to_owned(), inner)).filter(|(_, inner)| !inner.is_null()));
            *settings = members.into();
        }
    }
    Ok(())
}
