//! Connects search to model serving, for the embeddings of queries and pages.

use holdfast_api::{Problem, launch::StartContext};
use holdfast_host::BoxFuture;
use holdfast_models::Server;
use holdfast_search::{Embedded, Embedder, SearchHandle};
use std::sync::Arc;

struct Models(Arc<Server>);

pub(crate) fn connect(context: &mut StartContext) {
    if let (Some(search), Some(server)) = (context.part::<SearchHandle>(), context.part().cloned())
    {
        search.set_embedder(Box::new(Models(server)));
    }
}

impl Embedder for Models {
    fn embed<'a>(
        &'a self,
        model: &'a str,
        texts: Vec<String>,
    ) -> BoxFuture<'a, Result<Embedded, Problem>> {
        self.0.embed(model, texts)
    }
}
