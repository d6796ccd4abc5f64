//! Integration tests of the feature flag service.

mod agreement;
mod sdks;
mod service;
