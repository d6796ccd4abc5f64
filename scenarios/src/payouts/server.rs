//! The bank's machine: runs a WebDAV server and a webhook receiver, and advances the calendar.

use super::Shared;
use bytes::Bytes;
use holdfast_host::BoxFuture;
use holdfast_node::http::{Handler, HttpLimits, ReplyBody, Server};
use holdfast_sim::full::World;
use http::{Request, Response, StatusCode, request::Parts};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use std::{
    net::{Ipv4Addr, SocketAddr},
    sync::Arc,
    time::Duration,
};

pub(super) const URL: &str = "http://bank:80";
/// The bank's tick interval.
const TURN: Duration = Duration::from_millis(250);

struct Web(Shared);

/// Serves until the simulation ends.
pub(super) fn serve(world: &World, bank: &Shared) {
    let bank = bank.clone();
    drop(world.client("bank", move |host| async move {
        let listener = host
            .network
            .listen((Ipv4Addr::UNSPECIFIED, 80).into())
            .await
            .expect("a free port");
        let timeout = Duration::from_secs(60);
        let limits = HttpLimits {
            max_connections: 1_000,
            max_head_bytes: 16 << 10,
            head_timeout: timeout,
            write_timeout: timeout,
        };
        let _server = Server::start(
            &host,
            listener,
            None,
            limits,
            Arc::default(),
            Arc::new(Web(bank.clone())),
        );
        loop {
            bank.lock().turn();
            host.sleep(TURN).await;
        }
    }));
}

impl Web {
    fn answer(&self, head: &Parts, body: Bytes) -> (StatusCode, Bytes) {
        let (mut bank, path) = (self.0.lock(), head.uri.path().to_owned());
        let down = (StatusCode::SERVICE_UNAVAILABLE, Bytes::new());
        if bank.fails(0.02) {
            return down;
        }
        let found = match head.method.as_str() {
            "POST" => {
                bank.hooks
                    .push(serde_json::from_slice(&body).expect("JSON"));
                Some(Bytes::new())
            }
            "MKCOL" => Some(Bytes::new()),
            "PUT" => Some(bank.files.insert(path.clone(), body).unwrap_or_default()),
            "GET" => bank.files.get(&path).cloned(),
            "DELETE" => bank.files.remove(&path),
            "MOVE" => bank.files.remove(&path).map(|bytes| {
                let target = head.headers["destination"]
                    .to_str()
                    .expect("text")
                    .parse::<http::Uri>()
                    .expect("a URL");
                bank.arrive(target.path(), bytes);
                Bytes::new()
            }),
            _ => {
                let own = bank.files.keys().filter(|name| {
                    name.strip_prefix(&path)
                        .is_some_and(|rest| !rest.contains('/'))
                });
                let listed: String = own
                    .map(|name| format!("<response><href>{name}</href></response>"))
                    .collect();
                Some(format!(r#"<multistatus xmlns="DAV:">{listed}</multistatus>"#).into())
            }
        };
        let is_handover = head.method == "MOVE" && path.starts_with("/out/");
        if !bank.fails(if is_handover { 0.2 } else { 0.02 }) {
            return found.map_or((StatusCode::NOT_FOUND, Bytes::new()), |bytes| {
                (StatusCode::OK, bytes)
            });
        }
        if is_handover {
            bank.world.mark("handover-answer-lost");
        }
        down
    }
}

impl Handler for Web {
    fn handle(
        &self,
        request: Request<Incoming>,
        _: SocketAddr,
    ) -> BoxFuture<'_, Response<ReplyBody>> {
        Box::pin(async move {
            let (head, body) = request.into_parts();
            let (status, bytes) = match body.collect().await {
                Ok(body) => self.answer(&head, body.to_bytes()),
                Err(_) => (StatusCode::BAD_REQUEST, Bytes::new()),
            };
            let mut response = Response::new(ReplyBody::full(bytes));
            *response.status_mut() = status;
            response
        })
    }
}
