//! Provides an embedded node for commands that work without a server.

use holdfast_host::BoxFuture;
use holdfast_links_cli::{LocalChecker, StartChecker};
use holdfast_node::{
    Embedded,
    config::{EngineConfig, LinksSection},
};
use holdfast_tables::TablesHandle;
use std::path::PathBuf;

pub const START_CHECKER: StartChecker = |host, data, links| {
    Box::pin(async move {
        let node = Embedded::launch(host, config(data, links)).await?;
        Ok(Box::new(Checker(node)) as Box<dyn LocalChecker>)
    })
};

/// Configures a single-member cluster on free loopback ports.
fn config(data: PathBuf, links: LinksSection) -> EngineConfig {
    let mut config = EngineConfig::default();
    config.links = links;
    config.node.data = data;
    config.node.listen.set_port(0);
    config.node.peer_listen.set_port(0);
    config
}

struct Checker(Embedded);

impl LocalChecker for Checker {
    fn tables(&self) -> &TablesHandle {
        self.0.tables()
    }

    fn failed(&self) -> BoxFuture<'_, String> {
        Box::pin(self.0.failed())
    }

    fn shutdown(self: Box<Self>) -> BoxFuture<'static, ()> {
        self.0.shutdown()
    }
}

#[cfg(feature = "crawl")]
pub mod crawl {
    use super::{BoxFuture, TablesHandle, config};
    use holdfast_crawl::Worker;
    use holdfast_crawl_cli::{LocalCrawler, StartCrawler};
    use holdfast_node::LoneCrawler;

    pub const START_CRAWLER: StartCrawler = |host, data, links, archives| {
        let mut config = config(data, links);
        // A distinct cluster name prevents a crawl from opening a node's data directory.
        config.cluster.name = "crawl".to_owned();
        Box::pin(async move {
            let crawler = LoneCrawler::launch(host, config, archives).await?;
            Ok(Box::new(Crawler(crawler)) as Box<dyn LocalCrawler>)
        })
    };

    struct Crawler(LoneCrawler);

    impl LocalCrawler for Crawler {
        fn tables(&self) -> &TablesHandle {
            &self.0.tables
        }

        fn worker(&self) -> &Worker {
            &self.0.worker
        }

        fn shutdown(self: Box<Self>) -> BoxFuture<'static, ()> {
            self.0.shutdown()
        }
    }
}
