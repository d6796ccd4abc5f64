//! The formats of API keys and webhook secrets, which both state machines and handlers use.

pub mod api_key;
pub mod webhook;
