//! The tables of models, their versions, files and prediction logs, and the commands that change them.
//!
//! `holdfast-models` has the handlers.

pub mod apply;
pub mod record;
