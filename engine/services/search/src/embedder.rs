//! The interface to the embedding models of a node.

use holdfast_api::Problem;
use holdfast_host::BoxFuture;

/// A name for the exact version of a model, and its vector for each text.
pub type Embedded = (String, Vec<Vec<f32>>);

/// Turns texts into vectors.
pub trait Embedder: Send + Sync {
    /// Embeds texts with a model.
    fn embed<'a>(
        &'a self,
        model: &'a str,
        texts: Vec<String>,
    ) -> BoxFuture<'a, Result<Embedded, Problem>>;
}
