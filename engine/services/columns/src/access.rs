//! Checks table names against a scope's prefixes.

use crate::error::error_of;
use holdfast_api::{Scope, auth::Identity};
use holdfast_columnar::Catalog;
use holdfast_sql::{Name, Result};

pub(crate) const READS: Scope = Scope::new("columns:read");
pub(crate) const WRITES: Scope = Scope::new("columns:write");

/// Checks that the client has `scope` for a table. A prefix is matched against `schema.table`, or against `table` in the
/// default schema.
pub(crate) fn check_table(identity: &Identity, scope: Scope, name: &Name) -> Result<()> {
    let checked = if name.schema == Name::PUBLIC {
        identity.check_name(scope, &name.table)
    } else {
        identity.check_name(scope, format!("{}.{}", name.schema, name.table))
    };
    checked.map_err(error_of)
}

/// Returns the tables that the client may read or change.
pub(crate) fn visible(identity: &Identity, mut catalog: Catalog) -> Catalog {
    let scopes = [READS, WRITES];
    if scopes.iter().all(|scope| identity.check(*scope).is_err()) {
        catalog.retain(|name| {
            scopes
                .iter()
                .any(|scope| check_table(identity, *scope, name).is_ok())
        });
    }
    catalog
}
