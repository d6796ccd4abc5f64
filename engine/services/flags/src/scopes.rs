//! The scopes of the flags service.

use holdfast_api::Scope;

/// The scope of evaluations that reveal no rules. [`READS`] includes it.
pub const EVALUATES: Scope = Scope::new("flags:evaluate");
/// The scope of reads.
pub const READS: Scope = Scope::new("flags:read");
/// The scope of changes.
pub const WRITES: Scope = Scope::new("flags:write");
