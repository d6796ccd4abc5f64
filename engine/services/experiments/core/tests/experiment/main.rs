//! Tests of experiments through the crate's public interface.

mod assignment;
mod calibration;
mod caps;
mod cuped;
mod data;
mod join;
mod phases;
mod plans;
mod reports;
mod table;
