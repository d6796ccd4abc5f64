//! The scopes that API keys need for search.

use holdfast_api::Scope;

pub(crate) const READS: Scope = Scope::new("search:read");
pub(crate) const WRITES: Scope = Scope::new("search:write");
