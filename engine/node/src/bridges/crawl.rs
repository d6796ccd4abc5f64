//! Connects the crawler to the HTTP client settings in `[links]`, and to the search service as its index.

use holdfast_api::launch::{Launcher, StartContext, Step};
use holdfast_crawl::{Archives, CrawlSection, WorkerSettings};
use holdfast_links::LinksSettings;

pub(crate) fn worker_settings(
    section: &CrawlSection,
    links: &LinksSettings,
    archives: Archives,
) -> WorkerSettings {
    WorkerSettings {
        product: links.product.clone(),
        client: links.client_config("crawler"),
        roots: links.roots.clone(),
        in_flight: section.in_flight,
        archives,
        index: None,
        mutant: None,
    }
}

pub(crate) struct CrawlWorker<'a>(pub &'a CrawlSection);

impl Launcher for CrawlWorker<'_> {
    fn start<'a>(&'a self, context: &'a mut StartContext) -> Step<'a> {
        let setup = &context.setup;
        let links = setup.resources.get().expect("`crawl` enables `links`");
        let archives = Archives::Folder(setup.node.data.join("warc"));
        let settings = worker_settings(self.0, links, archives);
        #[cfg(feature = "search")]
        let settings = WorkerSettings {
            index: search::index(context),
            ..settings
        };
        context.setup.resources.insert(settings);
        Box::pin(std::future::ready(Ok(())))
    }
}

#[cfg(feature = "search")]
mod search {
    use holdfast_api::{Backend, launch::StartContext};
    use holdfast_crawl::Index;
    use holdfast_host::BoxFuture;
    use holdfast_search::SearchHandle;
    use std::sync::Arc;

    struct Search(SearchHandle, Arc<Backend>);

    pub fn index(context: &StartContext) -> Option<Arc<dyn Index>> {
        let handle = context.part().cloned()?;
        Some(Arc::new(Search(handle, context.backend())))
    }

    impl Index for Search {
        fn write<'a>(
            &'a self,
            index: &'a str,
            documents: Vec<(String, Option<String>)>,
        ) -> BoxFuture<'a, Result<(), String>> {
            Box::pin(async move {
                let written = self.0.write(&self.1, index, documents).await;
                written.map_err(|problem| problem.detail)
            })
        }
    }
}
