//! Scenarios that are files instead of Rust code. `scenarios/README.md` describes the format.
//!
//! ```
//! use holdfast_simulator::Scenario;
//!
//! let text = "[[workload]]\nkind = 'kv'\n[[fault]]\nat = '5s'\nkill = 'leader'";
//! let scenario = Scenario::parse("failover.toml", text)?;
//! assert_eq!(scenario.plan(7).faults[0].at_ns, 5_000_000_000);
//! # Ok::<(), holdfast_simulator::FileError>(())
//! ```

mod command;
mod file;
mod run;

pub use command::main;
pub use file::{FileError, Scenario};
