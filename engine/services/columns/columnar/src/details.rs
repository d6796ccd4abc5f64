//! The parts of a definition that data version 21 added: keys, views, sequences and refined types.

use crate::{Column, Schema};
use holdfast_sql::{
    ColumnRules, Dialect, Name, SqlType, Subtype, TableRules, Type,
    command::{Identity, KeyKind, RelationKind},
};
use serde::{
    Deserialize, Deserializer, Serialize, Serializer,
    de::{self, SeqAccess},
    ser::SerializeTuple,
};
use std::{collections::BTreeMap, fmt};

/// The flag in the encoded last column id that announces details. Earlier versions fail to decode it.
const HAS_DETAILS: u64 = 1 << 32;
/// The flags that announce details followed by a partition key.
const HAS_PARTITION_KEY: u64 = HAS_DETAILS | 1 << 33;

/// The definition of a relation, beyond its columns and its sort order.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Details {
    /// The query, if the relation is a view.
    pub view: Option<ViewDefinition>,
    /// The state, if the relation is a sequence.
    pub sequence: Option<Sequence>,
    columns: BTreeMap<u32, ColumnDetails>,
    /// The unique keys.
    pub keys: Vec<UniqueKey>,
    /// The name and the condition of each `CHECK` constraint.
    pub checks: Vec<(String, String)>,
    /// The comment.
    pub comment: Option<String>,
    /// Set if a row replaces earlier rows with the same sort key. It holds the id of the column that orders them, if any.
    pub replacing: Option<Option<u32>>,
    /// The expression, in ClickHouse's dialect, for the time at which a row expires.
    pub ttl: Option<String>,
    /// Increased by a change that has validated or rewritten all rows, and so conflicts with concurrent inserts.
    pub revision: u64,
    /// The comma-separated expressions, in ClickHouse's dialect, in which rows must also agree to replace each other.
    /// [`Schema`] encodes them after the other fields.
    #[serde(skip)]
    pub partition_by: Option<String>,
}

/// The properties of a column that [`Column`] lacks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ColumnDetails {
    /// The refinement of its type.
    pub subtype: Subtype,
    /// The sequence that belongs to the column.
    pub identity: Option<(Identity, Name)>,
    /// The comment.
    pub comment: Option<String>,
}

/// A set of columns in which no two rows have the same non-null values.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UniqueKey {
    /// The name of the constraint or index.
    pub name: String,
    /// The way in which it was declared.
    pub kind: KeyKind,
    /// The ids of the columns.
    pub columns: Vec<u32>,
}

/// The query of a view, and the relations that it reads.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViewDefinition {
    /// The text of the query.
    pub sql: String,
    /// Whether it is in ClickHouse's dialect. Such a materialized view is updated by inserts into its first source.
    pub is_clickhouse: bool,
    /// Whether the view's rows are stored.
    pub is_materialized: bool,
    /// The relations that the query names.
    pub sources: Vec<Source>,
    /// The table that stores the rows, unless the view itself does.
    pub destination: Option<Name>,
}

/// A relation as it was when a view on it was created, so that renamed and added columns do not change the view.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Source {
    /// The name in the query.
    pub written: Name,
    /// The current qualified name.
    pub table: Name,
    /// The id, name and type of each column.
    pub columns: Vec<(u32, String, Type)>,
}

/// The state of a sequence.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sequence {
    /// The first value.
    pub start: i64,
    /// The difference between two values.
    pub increment: i64,
    /// The last value, or the next one unless `is_called`.
    pub last: i64,
    /// Whether `last` has been used.
    pub is_called: bool,
}

impl UniqueKey {
    /// Creates a key.
    pub fn new(name: String, kind: KeyKind, columns: Vec<u32>) -> UniqueKey {
        UniqueKey {
            name,
            kind,
            columns,
        }
    }
}

impl Source {
    /// Records the current columns of a relation.
    pub fn new(written: Name, table: Name, schema: &Schema) -> Source {
        let columns = schema
            .columns
            .iter()
            .map(|column| (column.id, column.field.name.clone(), column.field.ty));
        Source {
            written,
            table,
            columns: columns.collect(),
        }
    }

    /// Returns the name under which the view knows a column, if it does.
    pub fn name_of(&self, column: &Column) -> Option<String> {
        let found = self
            .columns
            .iter()
            .find(|(id, _, ty)| (*id, *ty) == (column.id, column.field.ty));
        found.map(|(_, name, _)| name.clone())
    }
}

impl ViewDefinition {
    /// Returns the dialect of the query.
    pub fn dialect(&self) -> Dialect {
        if self.is_clickhouse {
            Dialect::ClickHouse
        } else {
            Dialect::Postgres
        }
    }

    /// Returns the table whose new rows update the view.
    pub fn trigger(&self) -> Option<&Name> {
        let first = self
            .sources
            .first()
            .filter(|_| self.is_materialized && self.is_clickhouse);
        first.map(|source| &source.table)
    }

    /// Returns the names of the relations that the view needs.
    pub fn dependencies(&self) -> impl Iterator<Item = &Name> {
        self.sources
            .iter()
            .map(|source| &source.table)
            .chain(&self.destination)
    }

    /// Follows a renamed relation.
    pub fn rename(&mut self, old: &Name, new: &Name) {
        let names = self
            .sources
            .iter_mut()
            .map(|source| &mut source.table)
            .chain(&mut self.destination);
        names
            .filter(|name| *name == old)
            .for_each(|name| name.clone_from(new));
    }
}

impl Details {
    /// Returns whether the definition has only columns and a sort order.
    pub fn is_empty(&self) -> bool {
        *self == Details::default()
    }

    /// Returns whether rows become obsolete without being deleted.
    pub fn expires_rows(&self) -> bool {
        self.replacing.is_some() || self.ttl.is_some()
    }

    /// Returns the details of the column with this id.
    pub fn column(&self, id: u32) -> &ColumnDetails {
        static PLAIN: ColumnDetails = ColumnDetails {
            subtype: Subtype::None,
            identity: None,
            comment: None,
        };
        self.columns.get(&id).unwrap_or(&PLAIN)
    }

    /// Changes the details of the column with this id.
    pub fn change_column(&mut self, id: u32, change: impl FnOnce(&mut ColumnDetails)) {
        let mut column = self.columns.remove(&id).unwrap_or_default();
        change(&mut column);
        self.columns
            .extend((column != ColumnDetails::default()).then_some((id, column)));
    }

    /// Returns the sequences that belong to columns.
    pub fn sequences(&self) -> impl Iterator<Item = &Name> {
        self.columns
            .values()
            .filter_map(|column| Some(&column.identity.as_ref()?.1))
    }
}

impl Schema {
    /// Returns the kind of the relation.
    pub fn kind(&self) -> RelationKind {
        match &self.details.view {
            Some(view) if view.is_materialized => RelationKind::MaterializedView,
            Some(_) => RelationKind::View,
            None if self.details.sequence.is_some() => RelationKind::Sequence,
            None => RelationKind::Table,
        }
    }

    /// Returns the refined type of a column.
    pub fn type_of(&self, column: &Column) -> SqlType {
        column.field.ty.with(self.details.column(column.id).subtype)
    }

    /// Returns the indexes of the columns with these ids.
    pub fn column_indexes(&self, ids: &[u32]) -> Vec<usize> {
        ids.iter()
            .filter_map(|id| self.columns.iter().position(|column| column.id == *id))
            .collect()
    }

    /// Returns the rules for new rows.
    pub fn rules(&self, name: &Name) -> TableRules {
        let column = |column: &Column| {
            let mut rules = ColumnRules::from(column.field.clone());
            let details = self.details.column(column.id);
            rules.subtype = details.subtype;
            rules.default = column.default.clone();
            rules.is_generated = matches!(details.identity, Some((Identity::Always, _)));
            rules
        };
        let mut rules = TableRules::new(name.clone(), self.columns.iter().map(column).collect());
        rules.keys = self
            .details
            .keys
            .iter()
            .map(|key| (key.name.clone(), self.column_indexes(&key.columns)))
            .collect();
        rules.checks.clone_from(&self.details.checks);
        rules
    }

    /// Gives the column at this index another type. It also gets a new id, because existing files have the old type.
    pub fn retype(&mut self, at: usize, ty: SqlType) {
        self.last_id += 1;
        let column = &mut self.columns[at];
        let new = self.last_id;
        let old = std::mem::replace(&mut column.id, new);
        column.field.ty = ty.ty;
        column.missing = holdfast_sql::Value::Null;

        let details = &mut self.details;
        let column_details = details.columns.remove(&old).unwrap_or_default();
        details.change_column(new, |column| {
            *column = ColumnDetails {
                subtype: ty.subtype,
                ..column_details
            }
        });
        let in_keys = details.keys.iter_mut().flat_map(|key| &mut key.columns);
        let ids = in_keys
            .chain(&mut self.sort_by)
            .chain(details.replacing.iter_mut().flatten());
        ids.filter(|id| **id == old).for_each(|id| *id = new);
    }
}

impl Serialize for Schema {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let has_details = !self.details.is_empty();
        let (flags, length) = match self.details.partition_by {
            Some(_) => (HAS_PARTITION_KEY, 6),
            None if has_details => (HAS_DETAILS, 5),
            None => (0, 4),
        };

        let mut tuple = serializer.serialize_tuple(length)?;
        tuple.serialize_element(&self.columns)?;
        tuple.serialize_element(&self.sort_by)?;
        tuple.serialize_element(&self.history)?;
        tuple.serialize_element(&(u64::from(self.last_id) | flags))?;
        if has_details {
            tuple.serialize_element(&self.details)?;
        }
        if let Some(key) = &self.details.partition_by {
            tuple.serialize_element(key)?;
        }
        tuple.end()
    }
}

impl<'de> Deserialize<'de> for Schema {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Schema, D::Error> {
        deserializer.deserialize_tuple(6, SchemaVisitor)
    }
}

struct SchemaVisitor;

impl<'de> de::Visitor<'de> for SchemaVisitor {
    type Value = Schema;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the definition of a table")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut fields: A) -> Result<Schema, A::Error> {
        fn next<'de, T: Deserialize<'de>, A: SeqAccess<'de>>(
            fields: &mut A,
        ) -> Result<T, A::Error> {
            fields
                .next_element()?
                .ok_or_else(|| de::Error::custom("a field is missing"))
        }
        let columns = next(&mut fields)?;
        let sort_by = next(&mut fields)?;
        let history = next(&mut fields)?;
        let last_id: u64 = next(&mut fields)?;
        let details = match last_id & !u64::from(u32::MAX) {
            0 => Details::default(),
            HAS_DETAILS => next(&mut fields)?,
            HAS_PARTITION_KEY => {
                let mut details: Details = next(&mut fields)?;
                details.partition_by = Some(next(&mut fields)?);
                details
            }
            _ => return Err(de::Error::custom("the definition is from a newer version")),
        };
        Ok(Schema {
            columns,
            sort_by,
            history,
            last_id: last_id as u32,
            details,
        })
    }
}
