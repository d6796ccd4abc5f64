//! Integration tests of the scenarios.

mod catalog;
mod chaos;
mod listeners;
mod explore;
mod lanes;
mod links;
mod lychee;
mod mixed;
mod namespaces;
mod regressions;
mod served;
