//! The formats of API keys and webhook secrets, which both state machines and handlers use.
//!
//! `holdfast-api` and `holdfast-http` re-export the stable items.
#![doc(hidden)]

pub mod api_key;
pub mod webhook;
