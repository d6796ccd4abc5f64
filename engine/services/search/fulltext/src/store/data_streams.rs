//! Data streams: append-only series of backing indexes, which an index template defines.
//!
//! A stream has no state of its own. Each backing index records the stream's name, and has it as an alias that requests can
//! neither list nor change. The newest one is the write index.

use super::{Store, templates::merge};
use crate::{
    Action, Error, ErrorKind, Kind, Write,
    definition::{Format, TIMESTAMP},
    options::fits,
};
use serde_json::{Value, json};
use std::sync::Arc;

impl Store {
    /// Returns the index template that applies to a name, with its own name, if it creates data streams.
    pub fn data_stream_template(&self, name: &str) -> Option<(&str, Value)> {
        self.index_template(name)
            .filter(|(_, template)| self.is_version_29 && !template["data_stream"].is_null())
    }

    /// Returns the name of each backing index, with that of its stream.
    fn backing_indexes(&self) -> impl Iterator<Item = (&String, &str)> {
        self.indexes
            .iter()
            .filter_map(|(name, index)| Some((name, index.definition.data_stream()?)))
    }

    pub(super) fn is_data_stream(&self, name: &str) -> bool {
        self.backing_indexes().any(|(_, stream)| stream == name)
    }

    pub(super) fn create_data_stream(&mut self, name: &str) -> Result<(), Error> {
        self.check_new_name(name)?;
        self.add_backing_index(name, 1)
    }

    pub(super) fn roll_over_data_stream(&mut self, name: &str, old: &str) -> Result<(), Error> {
        let is_current = self.is_data_stream(name) && self.write_index(name)? == old;
        let generation = old
            .rsplit('-')
            .next()
            .and_then(|number| number.parse::<u64>().ok());
        let generation = generation.filter(|_| is_current).ok_or_else(|| {
            ErrorKind::Conflict.because(format!(
                "[{old}] is no longer the write index of data stream [{name}]"
            ))
        })?;
        self.add_backing_index(name, generation + 1)?;

        let old = self.index(old)?;
        old.head.aliases.insert(name.to_owned(), Some(false));
        old.forget_view();
        Ok(())
    }

    fn add_backing_index(&mut self, stream: &str, generation: u64) -> Result<(), Error> {
        let (_, template) = self
            .data_stream_template(stream)
            .ok_or_else(|| format!("no index template with [data_stream] matches [{stream}]"))?;
        let default = json!({"mappings": {"properties": {TIMESTAMP: {"type": "date"}}}});
        let definition = merge([&default, &self.composed(&template)?].into_iter())?;
        if definition["aliases"] != json!({}) {
            return Err(format!(
                "data stream [{stream}] cannot have the [aliases] of its template"
            )
            .into());
        }

        let name = format!(".ds-{stream}-{generation:06}");
        self.check_new_name(&name)?;
        self.add_index(&name, &definition, Format::Extended)?;
        let index = self.index(&name)?;
        if index
            .definition
            .field(TIMESTAMP)
            .is_none_or(|field| field.kind != Kind::Date)
        {
            self.indexes.remove(&name);
            return Err(
                format!("[{TIMESTAMP}] of data stream [{stream}] must be a date field").into(),
            );
        }
        Arc::make_mut(&mut index.definition).state.data_stream = Some(stream.to_owned());
        index.head.aliases.insert(stream.to_owned(), Some(true));
        Ok(())
    }

    pub(super) fn delete_data_streams(&mut self, patterns: &str) {
        let names: Vec<String> = self
            .backing_indexes()
            .filter(|(_, stream)| patterns.split(',').any(|pattern| fits(pattern, stream)))
            .map(|(name, _)| name.clone())
            .collect();
        self.remove_indexes(&names);
    }

    /// Returns the write index if a write names a data stream, which it creates if necessary. `behind_alias` is the write index
    /// that the name already has.
    pub(super) fn route_to_data_stream(
        &mut self,
        write: &Write,
        behind_alias: Option<&str>,
    ) -> Result<Option<String>, Error> {
        let name = write.index.as_str();
        let is_stream = match behind_alias {
            Some(index) => self.indexes[index].definition.data_stream() == Some(name),
            None => !self.indexes.contains_key(name) && self.data_stream_template(name).is_some(),
        };
        if !is_stream {
            return Ok(None);
        }

        if !matches!(
            (&write.action, &write.id),
            (Action::Create(_), _) | (Action::Put(_), None)
        ) {
            return Err(format!(
                "data stream [{name}] accepts only new documents; use [create], or change a document in its backing index"
            )
            .into());
        }
        if behind_alias.is_none() {
            self.create_data_stream(name)?;
        }
        self.behind_alias(name)
    }

    /// Fails if one of the indexes takes the writes of a data stream.
    pub(super) fn check_droppable(&self, names: &[String]) -> Result<(), Error> {
        for (index, stream) in self
            .backing_indexes()
            .filter(|(index, _)| names.contains(index))
        {
            if self.write_index(stream)? == *index {
                return Err(format!(
                    "index [{index}] is the write index of data stream [{stream}]; roll the stream over, or delete it with [_data_stream]"
                )
                .into());
            }
        }
        Ok(())
    }

    /// Fails if a data stream uses an index template whose name matches a pattern.
    pub(super) fn check_templates_unused(&self, pattern: &str) -> Result<(), Error> {
        for (_, stream) in self.backing_indexes() {
            if let Some((name, _)) = self
                .data_stream_template(stream)
                .filter(|(name, _)| fits(pattern, name))
            {
                return Err(
                    format!("index template [{name}] is in use by data stream [{stream}]").into(),
                );
            }
        }
        Ok(())
    }
}
