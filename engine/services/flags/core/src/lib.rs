//! Feature flags: parses a flag set once, then evaluates it quickly for each user.
//!
//! [`FlagSet::read`] parses flagd, Unleash and GrowthBook files. [`FlagSet::evaluate`] is a pure function of the set, a
//! context and the time: it takes a bounded number of steps, and no context can make it fail. [`bucket`] assigns users
//! to the buckets of a percentage rollout. [`FlagSet::give`] exports the set for client libraries that evaluate it
//! locally.

mod attributes;
mod audit;
pub mod bucket;
mod cases;
mod clients;
mod compile;
mod cost;
mod depend;
mod difference;
mod edit;
pub mod eligibility;
mod evaluate;
mod flagd;
pub mod growthbook;
mod list;
mod logic;
pub mod overlay;
mod pattern;
mod remote;
mod set;
mod source;
pub mod unleash;
mod unsupported;
pub mod value;
pub mod version;
mod yaml;

pub use attributes::{AttributeTypes, Filter};
pub use clients::{Given, LeftOut, Library};
pub use difference::{Difference, Move, difference};
pub use edit::{
    add_flag, is_disabled, line_of, retarget, rules_and_variants, set_percentage, switch,
};
pub use evaluate::{ErrorCode, FlagEvaluation, Reason, Step};
pub use set::{Flag, FlagSet, Format, Kind, MAX_FLAGS, MAX_NAME_BYTES};
pub use source::Fault;
pub use yaml::to_json;
