//! The settings with which a model is compiled.

use crate::Mutant;
use fearless_simd::Level;

/// Settings shared by all nodes of a model.
#[derive(Clone, Copy)]
pub struct Settings {
    pub opset: i64,
    pub mutant: Option<Mutant>,
    /// The SIMD instruction set to use.
    pub level: Level,
}
