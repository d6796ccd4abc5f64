//! The settings with which a model is compiled.

use fearless_simd::Level;

/// Settings shared by all nodes of a model.
#[derive(Clone, Copy)]
pub struct Settings {
    /// The version of the operator set.
    pub opset: i64,
    /// The SIMD instruction set to use.
    pub level: Level,
}
