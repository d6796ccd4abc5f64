//! The deterministic simulator: one fault model and one set of checkers, in two lanes.
//!
//! The *full lane* ([`full`]) runs asynchronous programs on madsim. A *fast lane* drives pure state machines from an event
//! [heap], without tasks or futures; each scenario builds its own from the same [link](mod@link), [disk] and [clock] models. Both
//! take a [`plan::Plan`], generated from a seed or read from a file. Both produce a trace hash, which is always the same
//! for the same seed. This crate knows nothing of the engine: workloads and their properties are under `scenarios`.
//!
//! # Examples
//!
//! A client reads a byte from a server over the simulated network. [`full`] has an example with a fault.
//!
//! ```
//! use holdfast_sim::full::{self, Settings};
//! use tokio::io::{AsyncReadExt, AsyncWriteExt};
//!
//! let ended = full::run(Settings::default(), |world| async move {
//!     world.machine("server", |host| async move {
//!         let mut listener = host.network.listen("0.0.0.0:7".parse().unwrap()).await.unwrap();
//!         while let Ok((mut stream, _)) = listener.accept().await {
//!             stream.write_u8(42).await.unwrap();
//!             stream.shutdown().await.unwrap();
//!         }
//!     });
//!     let client = world.client("client", |host| async move {
//!         let server = host.network.resolve("server", 7).await.unwrap()[0];
//!         host.network.connect(server).await.unwrap().read_u8().await.unwrap()
//!     });
//!     assert_eq!(client.await, Some(42));
//! });
//! assert!(ended.failures.is_empty());
//! ```

#[cfg(not(madsim))]
compile_error!(
    "the simulator requires madsim's simulation mode: build with `--cfg madsim`. In .cargo/config.toml, set `rustflags \
     = [\"--cfg=madsim\"]` under `[build]`. A RUSTFLAGS environment variable overrides that setting: add the flag to \
     it, or unset it."
);

pub mod check;
pub mod clock;
pub mod disk;
pub mod draw;
pub mod first;
#[cfg(madsim)]
pub mod full;
pub mod heap;
pub mod link;
pub mod marks;
pub mod plan;
#[cfg(madsim)]
pub mod runner;
pub mod search;
pub mod steps;
pub mod trace;
