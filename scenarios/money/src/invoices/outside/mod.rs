//! The external services: a payment provider, a mail server and webhook receivers. They reject whatever their
//! specifications forbid, and fail both before and after processing a request.

pub mod lists;
mod mail;
pub mod provider;
pub mod signatures;
mod webhooks;

pub use mail::{PASSWORD, SENDER, USER};

use super::{OUTSIDE, check::Violation};
use holdfast_api::{Handler, ReplyBody, call::json_reply};
use holdfast_harness::mock;
use holdfast_host::{BoxFuture, Host};
use holdfast_sim::{
    draw::{Domain, SeededRng},
    full::World,
};
use http::{Request, Response, StatusCode, request::Parts};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use serde_json::{Value, json};
use std::{
    net::{Ipv4Addr, SocketAddr},
    sync::{Arc, Mutex, MutexGuard},
};

pub const WEB: &str = "http://outside";
pub const MAIL: &str = "smtp://outside:25";

type Reply = (StatusCode, Value);

#[derive(Default)]
pub struct State {
    pub provider: provider::State,
    pub webhooks: webhooks::State,
    /// The accepted mails, without duplicates.
    pub mails: Vec<mail::Message>,
}

/// The machine that runs the external services.
pub struct Outside {
    world: World,
    rng: Mutex<SeededRng>,
    failure_rate: f64,
    state: Mutex<State>,
}

impl Outside {
    /// Starts the services. They run until the simulation ends.
    pub fn serve(world: &World) -> Arc<Outside> {
        let mut rng = SeededRng::new(world.plan().seed, Domain::Workload, OUTSIDE);
        let outside = Arc::new(Outside {
            world: world.clone(),
            failure_rate: *rng.pick(&[0.02, 0.07, 0.15]),
            rng: Mutex::new(rng),
            state: Mutex::default(),
        });
        let own = outside.clone();
        drop(world.client("outside", move |host| own.listen(host)));
        outside
    }

    async fn listen(self: Arc<Self>, host: Host) {
        let _server = mock::start(&host, Arc::new(Web(self.clone(), host.clone()))).await;
        let mail = host.network.listen((Ipv4Addr::UNSPECIFIED, 25).into());
        let mut mail = mail.await.expect("a free port");

        while let Ok((stream, _)) = mail.accept().await {
            let own = self.clone();
            // A broken connection only ends its session.
            host.spawn("mail", async move { drop(own.serve_mail(stream).await) });
        }
    }

    pub fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no panic under this lock")
    }

    fn rng(&self) -> MutexGuard<'_, SeededRng> {
        self.rng.lock().expect("no panic under this lock")
    }

    /// Decides whether to inject a failure. None is injected after the last fault.
    fn fails(&self) -> bool {
        self.world.now() < self.world.horizon() && self.rng().chance(self.failure_rate)
    }

    fn transient_error(&self) -> Reply {
        let error = |kind: &str, code: &str| json!({"error": {"type": kind, "code": code, "message": "try again"}});
        let (status, body) = match self.rng().range(0, 8) {
            // These statuses would otherwise mean a definite rejection. The first is from a proxy.
            0 => (404, Value::Null),
            1 => (400, error("api_error", "")),
            2 => (400, error("invalid_request_error", "lock_timeout")),
            // An operator can restore the key or its permissions.
            3 => (401, error("invalid_request_error", "")),
            4 => (403, error("invalid_request_error", "")),
            5 => (409, error("idempotency_error", "")),
            6 => (429, error("invalid_request_error", "rate_limit")),
            _ => (500, error("api_error", "")),
        };
        (StatusCode::from_u16(status).expect("a status code"), body)
    }

    async fn route(self: &Arc<Self>, host: &Host, head: &Parts, body: &str) -> Reply {
        let path = Vec::from_iter(head.uri.path().split('/').skip(1));
        let reply = match &path[..] {
            _ if self.fails() => return self.transient_error(),
            ["hooks", webhook] => self.receive_webhook(webhook, head, body),
            path => self.serve_provider(host, head, path, body).await,
        };
        let reply = reply.unwrap_or_else(|Violation(property, message)| {
            self.world.fail(property, message, None);
            (StatusCode::BAD_REQUEST, Value::Null)
        });

        // The most dangerous response to lose is the one that reports a payment.
        let is_payment = reply.1["status"] == "succeeded";
        let is_lost = self.fails() || (is_payment && self.rng().chance(0.25));
        if !is_lost {
            return reply;
        }
        if is_payment {
            self.world.mark("charge-answer-lost");
        }
        self.transient_error()
    }
}

fn header<'a>(head: &'a Parts, name: &str) -> &'a str {
    let value = head.headers.get(name).and_then(|value| value.to_str().ok());
    value.unwrap_or_default()
}

struct Web(Arc<Outside>, Host);

impl Handler for Web {
    fn handle(
        &self,
        request: Request<Incoming>,
        _: SocketAddr,
    ) -> BoxFuture<'_, Response<ReplyBody>> {
        let Web(outside, host) = self;
        Box::pin(async move {
            let (head, body) = request.into_parts();
            let (status, reply) = match body.collect().await.map(|body| body.to_bytes()) {
                Ok(body) => {
                    outside
                        .route(host, &head, &String::from_utf8_lossy(&body))
                        .await
                }
                Err(_) => outside.transient_error(),
            };
            let mut response = json_reply(&reply);
            *response.status_mut() = status;
            response
        })
    }
}
