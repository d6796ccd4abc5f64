//! The deterministic simulator: one fault model and one set of checkers, in two lanes.
//!
//! The *fast lane* ([`fast::Cluster`]) drives pure cores from an event heap: there are no tasks or futures, and the
//! whole world is a `Clone` value. The *full lane* ([`full`]) runs the real asynchronous engine on madsim, over the
//! same link, disk and clock models. Both take a [`plan::FaultPlan`], generated from a seed or read from a file. Both
//! produce a trace hash, which is always the same for the same seed. This crate provides only the simulation; workloads
//! and their properties are defined in the crates under `scenarios`.
//!
//! For a complete example, see the documentation of [`full`].

#[cfg(not(madsim))]
compile_error!(
    "the simulator requires madsim's simulation mode: build with `--cfg madsim`. In .cargo/config.toml, set `rustflags \
     = [\"--cfg=madsim\"]` under `[build]`. A RUSTFLAGS environment variable overrides that setting: add the flag to \
     it, or unset it."
);

pub mod check;
pub mod clock;
mod compat;
pub mod disk;
pub mod draw;
#[cfg(feature = "engine")]
pub mod fast;
pub mod first;
#[cfg(madsim)]
pub mod full;
#[cfg(all(madsim, feature = "engine"))]
pub mod harness;
pub mod heap;
pub mod link;
pub mod marks;
#[cfg(feature = "engine")]
pub mod overlay;
pub mod plan;
pub mod search;
pub mod steps;
pub mod trace;
