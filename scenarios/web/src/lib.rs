//! The scenarios of the services that fetch from the web.

pub mod crawler;
pub mod links;
