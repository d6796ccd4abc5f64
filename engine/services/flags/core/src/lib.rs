//! Feature flags: parses a flag set once, then evaluates it quickly for each user.
//!
//! [`FlagSet::read`] parses flagd, Unleash and GrowthBook files. [`FlagSet::evaluate`] is a pure function of the set, a
//! context and the time: it takes a bounded number of steps, and no context can make it fail. [`bucket`] assigns users
//! to the buckets of a percentage rollout. [`FlagSet::give`] exports the set for client libraries that evaluate it
//! locally.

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
