//! The deterministic simulator: one fault model and one set of checkers, in two lanes.
//!
//! The *fast lane* ([`fast::Cluster`]) steps pure cores by an event heap: no tasks, no futures, the whole world a
//! `Clone` value. The *full lane* ([`full`]) runs the real asynchronous engine on madsim, over the same models of
//! links, disks and clocks. Both take a [`plan::FaultPlan`], drawn from a seed or read from a file; both end in a
//! trace hash, and the same seed always leads to the same one. It is a library of worlds: what runs in them, and what
//! must hold, is said in `holdfast-scenarios`.

#[cfg(not(madsim))]
compile_error!(
    "the simulator needs madsim's simulation mode: build with `--cfg madsim`. Put it into .cargo/config.toml: `[build]`, and \
     below that `rustflags = [\"--cfg=madsim\"]`. A RUSTFLAGS environment variable replaces that setting: add the flag to it, \
     or unset it."
);

pub mod check;
pub mod clock;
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
pub mod trace;
