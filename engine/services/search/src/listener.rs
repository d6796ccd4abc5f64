//! A port on which the Elasticsearch API has no path prefix.

use crate::{ElasticsearchSection, SearchHandle, elastic};
use holdfast_api::{
    ConfigError, Dispatcher, Handler, Parts, ReplyBody, Server,
    launch::{Launcher, NodeSettings, Setup, StartContext, Step},
    lifecycle::Lifecycle,
    table::Routes,
};
use holdfast_host::{BoxFuture, Listener};
use http::{Request, Response};
use hyper::body::Incoming;
use std::{net::SocketAddr, sync::Arc, time::Duration};

const KEY: &str = "elasticsearch.listen";

static SERVICE: Routes = Routes {
    name: "search",
    foreign: elastic::PATHS,
    ..Routes::BARE
};

struct Bound(Listener);

impl Launcher for ElasticsearchSection {
    fn validate(&self, node: &NodeSettings) -> Result<(), ConfigError> {
        let Some(address) = self.listen else {
            return Ok(());
        };
        if address.ip().is_loopback() || node.is_insecure || node.has_auth {
            return Ok(());
        }
        Err(ConfigError::new(format!(
            "{KEY} is {address}, which is reachable from other machines, and authentication is disabled: any client can \
             read and modify all indexes. Set auth.mode = \"keys\", listen on 127.0.0.1, or pass --insecure \
             (node.insecure = true) if the network is trusted"
        )))
    }

    fn bind<'a>(&'a self, setup: &'a mut Setup) -> Step<'a> {
        Box::pin(async move {
            if let Some(address) = self.listen {
                let listener = setup.listen(KEY, address).await?;
                tracing::info!(address = %listener.local_addr(), key = KEY, "search listening");
                setup.resources.insert(Bound(listener));
            }
            Ok(())
        })
    }

    fn start<'a>(&'a self, context: &'a mut StartContext) -> Step<'a> {
        Box::pin(async move {
            if let Some(Bound(listener)) = context.setup.resources.remove() {
                // Without a handle, every request gets the error that search is disabled.
                let mut parts = Parts::default();
                if let Some(handle) = context.part::<SearchHandle>() {
                    parts.insert(handle.clone());
                }
                let Setup { host, node, .. } = &context.setup;
                let mut dispatcher = node.dispatcher(context.backend(), &[&SERVICE], parts);
                dispatcher.audit = context.dispatcher.audit.clone();
                let handler = Arc::new(RootHandler(dispatcher));
                let server = Server::start(
                    host,
                    listener,
                    context.acceptor.clone(),
                    node.http,
                    Arc::default(),
                    handler,
                );
                context.services.push(Arc::new(Running(server)));
            }
            Ok(())
        })
    }
}

struct RootHandler(Dispatcher);

impl Handler for RootHandler {
    fn handle(
        &self,
        mut request: Request<Incoming>,
        remote: SocketAddr,
    ) -> BoxFuture<'_, Response<ReplyBody>> {
        let mut uri = request.uri().clone().into_parts();
        uri.path_and_query = uri
            .path_and_query
            .and_then(|path| format!("{}{path}", elastic::ROOT).parse().ok());
        if let Ok(uri) = uri.try_into() {
            *request.uri_mut() = uri;
        }
        self.0.handle(request, remote)
    }
}

struct Running(Server);

impl Lifecycle for Running {
    fn name(&self) -> &'static str {
        "elasticsearch"
    }

    fn drain(&self, timeout: Duration) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.0.shutdown(timeout).await;
        })
    }
}
