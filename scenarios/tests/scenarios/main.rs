//! Integration tests of the scenarios.

mod catalog;
mod chaos;
mod cost;
mod explore;
mod faults;
mod guarantees;
mod lanes;
mod links;
mod listeners;
mod lychee;
mod mixed;
mod namespaces;
mod planted;
mod regressions;
mod served;
