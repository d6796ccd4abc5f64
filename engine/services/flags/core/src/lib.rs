//! Feature flags: a set of flags is read once, and then says quickly who gets which variant.
//!
//! [`FlagSet::read`] takes the files of flagd, Unleash and GrowthBook. [`FlagSet::evaluate`] is a pure function of the set, a
//! context and the time: it needs a bounded number of steps, and never fails because of a context. [`bucket`] decides who belongs
//! to which part of a percentage rollout. [`FlagSet::give`] writes the set for client libraries that evaluate it themselves.

mod audit;
pub mod bucket;
mod cases;
mod clients;
mod compile;
mod cost;
mod depend;
mod difference;
mod edit;
mod evaluate;
mod flagd;
mod growthbook;
mod list;
mod logic;
mod pattern;
mod set;
mod source;
mod unleash;
mod value;
mod version;
mod yaml;

pub use clients::{Given, LeftOut, Library};
pub use difference::{Difference, Move, difference};
pub use edit::{retarget, rules_and_variants, switch};
pub use evaluate::{Answer, ErrorCode, Reason, Step};
pub use set::{Flag, FlagSet, Format, Kind, MAX_FLAGS, MAX_NAME_BYTES};
pub use source::Fault;
pub use yaml::to_json;
