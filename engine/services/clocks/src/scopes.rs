//! The scopes that both the native and the Riak API require.

use holdfast_api::Scope;

/// The scope required for reads.
pub const READS: Scope = Scope::new("clocks:read");

/// The scope required for writes.
pub const WRITES: Scope = Scope::new("clocks:write");
