//! Users' relations and their OIDs, as the system tables list them.

use super::{StatementContext, user_relations};
use holdfast_columnar::{Column, Details, Schema, UniqueKey};
use holdfast_sql::{Name, command::RelationKind};

/// The base of the OIDs of users' relations, and of the keys, checks and rules of those.
const FIRST_OID: i64 = 16_384;
const FIRST_PART_OID: i64 = 1_000_000_000;
/// The limits on the constraints of a table. Together they leave one OID for the rule of a view.
pub(crate) const MAX_KEYS: usize = 32;
pub(crate) const MAX_CHECKS: usize = 95;

/// A user's relation with its OID.
#[derive(Clone, Copy)]
pub(super) struct Relation<'a> {
    pub name: &'a Name,
    pub table: &'a holdfast_columnar::Table,
    pub schema: &'a Schema,
    pub details: &'a Details,
    pub oid: i64,
}

impl<'a> Relation<'a> {
    fn part_oid(self, number: usize) -> i64 {
        FIRST_PART_OID + self.table.id as i64 * (MAX_KEYS + MAX_CHECKS + 1) as i64 + number as i64
    }

    /// Returns the keys. A key and its index have the same OID.
    pub fn keys(self) -> impl Iterator<Item = (i64, &'a UniqueKey)> {
        (self.part_oid(0)..).zip(&self.details.keys)
    }

    pub fn checks(self) -> impl Iterator<Item = (i64, &'a (String, String))> {
        (self.part_oid(MAX_KEYS)..).zip(&self.details.checks)
    }

    pub fn rule_oid(self) -> i64 {
        self.part_oid(MAX_KEYS + MAX_CHECKS)
    }

    /// Returns the columns with their one-based positions.
    pub fn columns(self) -> impl Iterator<Item = (i64, &'a Column)> {
        (1..).zip(&self.schema.columns)
    }

    /// Returns the columns of a key with their positions in the table.
    pub fn key_columns(self, key: &UniqueKey) -> impl Iterator<Item = (i64, &'a Column)> + use<'a> {
        self.schema
            .column_indexes(&key.columns)
            .into_iter()
            .map(move |at| (at as i64 + 1, &self.schema.columns[at]))
    }

    pub fn is(self, kind: RelationKind) -> bool {
        self.schema.kind() == kind
    }
}

impl StatementContext {
    pub(super) fn relations(&self) -> impl Iterator<Item = Relation<'_>> {
        user_relations(&self.client.catalog).map(|(name, table)| Relation {
            name,
            table,
            schema: table.schema(),
            details: &table.schema().details,
            oid: FIRST_OID + table.id as i64,
        })
    }

    pub(super) fn oid_of(&self, name: &Name) -> Option<i64> {
        self.client
            .catalog
            .get(name)
            .map(|table| FIRST_OID + table.id as i64)
    }
}
