//! Tests of the crate as its users see it.
#![allow(clippy::disallowed_methods, reason = "a test reads its data")]

mod content;
mod markdown;
mod page;
mod random;
mod robots;
mod sitemap;
mod whatwg;
mod written;
