//! The public simulated cluster, used as an outside crate uses it.
#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_macros,
    clippy::disallowed_types,
    reason = "these tests run ordinary tokio code"
)]

mod faults;
mod lock;
mod machines;
mod orders;
mod runtime;
