//! Connects documents to the search service as their index.

use holdfast_api::{Backend, launch::StartContext};
use holdfast_documents::SearchIndex;
use holdfast_host::BoxFuture;
use holdfast_search::SearchHandle;
use std::sync::Arc;

struct Search(SearchHandle, Arc<Backend>);

pub(crate) fn connect(context: &mut StartContext) {
    if let Some(handle) = context.part().cloned() {
        let index: Arc<dyn SearchIndex> = Arc::new(Search(handle, context.backend()));
        context.setup.resources.insert(index);
    }
}

impl SearchIndex for Search {
    fn write<'a>(
        &'a self,
        index: &'a str,
        documents: Vec<(String, Option<String>)>,
    ) -> BoxFuture<'a, Result<(), String>> {
        Box::pin(async move {
            self.0
                .write(&self.1, index, documents)
                .await
                .map_err(|problem| problem.detail)
        })
    }
}
