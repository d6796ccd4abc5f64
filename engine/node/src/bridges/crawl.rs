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
    }
}

pub(crate) struct CrawlWorker<'a>(pub &'a CrawlSection);

impl Launcher for CrawlWorker<'_> {
    fn start<'a>(&'a self, context: &'a mut StartContext) -> Step<'a> {
        let setup = &context.setup;
        let links = setup.resources.get().expect("`crawl` enables `links`");
        let archives = Archives::Directory(setup.node.data.join("warc"));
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
    use holdfast_api::{Backend, Problem, launch::StartContext};
    use holdfast_crawl::{DocumentChange, Index, SiteIndex};
    use holdfast_fulltext::Action;
    use holdfast_host::BoxFuture;
    use holdfast_search::SearchHandle;
    use serde_json::Value;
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

        fn as_site_index(&self) -> Option<&dyn SiteIndex> {
            Some(self)
        }
    }

    type Pending<'a, T> = BoxFuture<'a, Result<T, Problem>>;

    impl SiteIndex for Search {
        fn ensure<'a>(&'a self, index: &'a str, definition: Value) -> Pending<'a, Value> {
            Box::pin(self.0.ensure(&self.1, index, definition))
        }

        fn change<'a>(
            &'a self,
            index: &'a str,
            changes: Vec<(String, DocumentChange)>,
        ) -> Pending<'a, ()> {
            Box::pin(async move {
                // Search's own upsert would carry each document twice.
                let is_upsert =
                    |change: &DocumentChange| matches!(change, DocumentChange::Upsert(_));
                let upserts = changes
                    .iter()
                    .filter(|(_, change)| is_upsert(change))
                    .map(|(id, _)| id.clone());
                let mut existing = self.read(index, upserts.collect()).await?.into_iter();
                let action = |(id, change)| match change {
                    DocumentChange::Upsert(json) if existing.next().flatten().is_none() => {
                        (id, Action::Put(json))
                    }
                    DocumentChange::Upsert(json) | DocumentChange::Update(json) => {
                        (id, Action::Update(json, None))
                    }
                    DocumentChange::Delete => (id, Action::Delete),
                };
                let actions = changes.into_iter().map(action).collect();
                self.0.apply(&self.1, index, actions).await
            })
        }

        fn read<'a>(
            &'a self,
            index: &'a str,
            ids: Vec<String>,
        ) -> Pending<'a, Vec<Option<String>>> {
            Box::pin(self.0.read(&self.1, index, ids))
        }

        fn ids_with<'a>(
            &'a self,
            index: &'a str,
            field: &'a str,
            value: &'a str,
        ) -> Pending<'a, Vec<String>> {
            Box::pin(self.0.ids_with(&self.1, index, field, value))
        }

        fn embed<'a>(
            &'a self,
            model: &'a str,
            texts: Vec<String>,
        ) -> Pending<'a, (String, Vec<Vec<f32>>)> {
            Box::pin(self.0.embed(model, texts))
        }
    }
}
