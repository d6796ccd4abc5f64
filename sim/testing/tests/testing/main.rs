//! The public simulated cluster, used as an outside crate uses it.
#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_macros,
    clippy::disallowed_types,
    reason = "these tests run ordinary tokio code"
)]

mod disks;
mod faults;
mod linux;
mod lock;
mod machines;
mod manual;
mod networks;
mod orders;
mod register;
mod runtime;
