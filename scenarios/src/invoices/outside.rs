//! Simulated external services: a payment provider that forgets idempotency keys, a webhook receiver, and a mail
//! server.

use super::OUTSIDE;
use crate::cluster::endpoints;
use bytes::Bytes;
use holdfast_host::{BoxFuture, Host, Stream};
use holdfast_node::{
    client::{Call, Client, ClientConfig, Effect},
    http::{Handler, HttpLimits, ReplyBody, Server, call::json_reply},
};
use holdfast_sim::{
    draw::{Domain, Draws},
    full::World,
};
use http::{HeaderName, Method, Request, Response, StatusCode};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use serde_json::{Value, json};
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    net::{Ipv4Addr, SocketAddr},
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};

pub(super) const WEB: &str = "http://outside:80";
pub(super) const MAIL: &str = "smtp://outside:25";
/// The provider's API key, which is also the signing secret of its events.
pub(super) const SECRET: &str = "secret";

/// The recorded state of the external services.
#[derive(Default)]
pub(super) struct Seen {
    /// The provider's payment intents. The id of each is `pi_` followed by its index.
    pub intents: Vec<Value>,
    /// The webhooks that were accepted, with their ids.
    pub hooks: Vec<(String, Value)>,
    /// The ids of the mail that was accepted.
    pub mail: Vec<String>,
    /// The invoices for which the provider creates payment intents but fails all other requests.
    pub stalled: BTreeSet<String>,
    /// The outstanding amount of each invoice when such an outage ended.
    pub owed: BTreeMap<String, i64>,
}

/// Returns the id of a payment intent's invoice.
pub(super) fn invoice_of(intent: &Value) -> &str {
    let name = intent["metadata"]["holdfast_invoice"].as_str();
    name.expect("an invoice").trim_start_matches("id:")
}

/// The machine that runs the external services.
pub(super) struct Outside {
    world: World,
    draws: Mutex<Draws>,
    seen: Mutex<Seen>,
}

struct Web(Arc<Outside>, Host);

impl Outside {
    pub fn serve(world: &World) -> Arc<Outside> {
        let draws = Mutex::new(Draws::new(world.plan().seed, Domain::Workload, OUTSIDE));
        let outside = Arc::new(Outside {
            world: world.clone(),
            draws,
            seen: Mutex::default(),
        });
        let own = outside.clone();
        // Serves until the simulation ends.
        drop(world.client("outside", move |host| async move {
            let listen = |port| host.network.listen((Ipv4Addr::UNSPECIFIED, port).into());
            let (web, mut mail) = (
                listen(80).await.expect("a free port"),
                listen(25).await.expect("a free port"),
            );
            let timeout = Duration::from_secs(60);
            let limits = HttpLimits {
                max_connections: 1_000,
                max_head_bytes: 16 << 10,
                head_timeout: timeout,
                write_timeout: timeout,
            };
            let _server = Server::start(
                &host,
                web,
                None,
                limits,
                Arc::default(),
                Arc::new(Web(own.clone(), host.clone())),
            );
            while let Ok((stream, _)) = mail.accept().await {
                let own = own.clone();
                host.spawn("mail", async move { drop(own.take_mail(stream).await) });
            }
        }));
        outside
    }

    pub fn seen(&self) -> MutexGuard<'_, Seen> {
        self.seen.lock().expect("no panic under this lock")
    }

    fn chance(&self, chance: f64) -> bool {
        self.draws
            .lock()
            .expect("no panic under this lock")
            .chance(chance)
    }

    /// Decides whether to inject a failure. None is injected after the last fault.
    fn fails(&self, chance: f64) -> bool {
        self.world.now() < self.world.horizon() && self.chance(chance)
    }

    async fn take_mail(&self, stream: Stream) -> io::Result<()> {
        let (mut stream, mut id, mut is_data) = (BufReader::new(stream), String::new(), false);
        let mut reply = if self.fails(0.1) {
            "421 busy"
        } else {
            "220 outside"
        };
        loop {
            if !reply.is_empty() {
                stream.write_all(format!("{reply}\r\n").as_bytes()).await?;
            }
            let mut line = String::new();
            if stream.read_line(&mut line).await? == 0 {
                return Ok(());
            }
            if let Some((own, _)) = line
                .strip_prefix("Message-ID: <")
                .and_then(|rest| rest.split_once('@'))
            {
                id = own.to_owned();
            }
            (reply, is_data) = match (line.trim_end(), is_data) {
                (".", true) if self.fails(0.1) => ("451 try again", false),
                (".", true) => {
                    self.seen().mail.push(id.clone());
                    ("250 taken", false)
                }
                (_, true) => ("", true),
                ("DATA", false) => ("354 go on", true),
                (_, false) => ("250 yes", false),
            };
        }
    }

    fn prepare(&self, form: &[u8]) -> Value {
        let form: BTreeMap<_, _> = url::form_urlencoded::parse(form).collect();
        let mut seen = self.seen();
        let intent = json!({
            "id": format!("pi_{}", seen.intents.len()),
            "status": "requires_confirmation",
            "amount": form["amount"].parse::<i64>().expect("an amount"),
            "currency": form["currency"],
            "metadata": {"holdfast_invoice": form["metadata[holdfast_invoice]"]},
        });
        seen.intents.push(intent.clone());
        intent
    }

    fn is_stalled(&self, place: usize) -> bool {
        let seen = self.seen();
        seen.stalled.contains(invoice_of(&seen.intents[place]))
    }

    fn cancel(&self, place: usize) -> (StatusCode, Value) {
        let intent = &mut self.seen().intents[place];
        if intent["status"] != "requires_confirmation" {
            let error = json!({"error": {"message": "it cannot be cancelled"}});
            return (StatusCode::BAD_REQUEST, error);
        }
        self.world.mark("charge-cancelled");
        intent["status"] = "canceled".into();
        (StatusCode::OK, intent.clone())
    }

    fn confirm(self: &Arc<Self>, host: &Host, place: usize) -> (StatusCode, Value) {
        let is_declined = self.chance(0.15);
        let Seen { intents, owed, .. } = &mut *self.seen();
        let intent = &mut intents[place];
        if let Some(&owed) = owed.get(invoice_of(intent))
            && intent["amount"].as_i64() > Some(owed)
        {
            let message =
                format!("a charge was confirmed for more than the outstanding {owed}: {intent}");
            self.world.fail("still-owed", message, None);
        }
        if intent["status"] != "requires_confirmation" {
            return (
                StatusCode::BAD_REQUEST,
                json!({"error": {"message": "it was confirmed before"}}),
            );
        }
        if is_declined {
            self.world.mark("charge-declined");
            intent["status"] = "requires_payment_method".into();
            return (
                StatusCode::PAYMENT_REQUIRED,
                json!({"error": {"message": "the card was declined"}}),
            );
        }
        intent["status"] = "succeeded".into();
        if self.chance(0.5) {
            host.spawn(
                "provider-event",
                self.clone().report(host.clone(), intent.clone()),
            );
        }
        (StatusCode::OK, intent.clone())
    }

    /// Sends the event of a payment twice.
    async fn report(self: Arc<Self>, host: Host, intent: Value) {
        let client = Client::new(
            &host,
            ClientConfig::single_attempt(endpoints(self.world.plan().nodes)),
        );
        let body = Bytes::from(
            json!({"type": "payment_intent.succeeded", "data": {"object": intent}}).to_string(),
        );
        let mut taken = 0;
        for pause in [0, 700] {
            host.sleep(Duration::from_millis(pause)).await;
            let signature = holdfast_invoices::stripe_signature(
                SECRET,
                host.unix_time().as_nanos() / super::SECOND,
                &body,
            );
            let mut call = Call::new(Method::POST, "/stripe/events", Effect::Command);
            (call.body, call.headers) = (
                body.clone().into(),
                vec![(HeaderName::from_static("stripe-signature"), signature)],
            );
            taken += u32::from(client.send(&call).await.is_ok());
        }
        if taken == 2 {
            self.world.mark("provider-event-repeated");
        }
    }
}

impl Handler for Web {
    fn handle(
        &self,
        request: Request<Incoming>,
        _: SocketAddr,
    ) -> BoxFuture<'_, Response<ReplyBody>> {
        let Web(outside, host) = self;
        Box::pin(async move {
            let (head, body) = request.into_parts();
            let down = (StatusCode::SERVICE_UNAVAILABLE, Value::Null);
            let place = |id: &str| {
                id["pi_".len()..]
                    .parse::<usize>()
                    .expect("an id that was given")
            };
            let path: Vec<&str> = head.uri.path().split('/').skip(1).collect();
            let (mut status, mut answer) =
                match (body.collect().await.map(|body| body.to_bytes()), &path[..]) {
                    (Err(_), _) => down.clone(),
                    _ if outside.fails(0.15) => down.clone(),
                    (Ok(body), ["hook"]) => {
                        let id = head.headers["webhook-id"]
                            .to_str()
                            .expect("text")
                            .to_owned();
                        outside
                            .seen()
                            .hooks
                            .push((id, serde_json::from_slice(&body).expect("JSON")));
                        (StatusCode::OK, Value::Null)
                    }
                    (Ok(form), ["v1", "payment_intents"]) => {
                        (StatusCode::OK, outside.prepare(&form))
                    }
                    (_, ["v1", "payment_intents", id, ..]) if outside.is_stalled(place(id)) => {
                        down.clone()
                    }
                    (_, ["v1", "payment_intents", id, "cancel"]) => outside.cancel(place(id)),
                    (_, ["v1", "payment_intents", id]) => {
                        (StatusCode::OK, outside.seen().intents[place(id)].clone())
                    }
                    (_, ["v1", "payment_intents", id, "confirm"]) => {
                        outside.confirm(host, place(id))
                    }
                    (_, other) => unreachable!("unexpected request for {other:?}"),
                };
            if outside.fails(0.15) {
                if answer["status"] == "succeeded" {
                    outside.world.mark("charge-answer-lost");
                }
                (status, answer) = down;
            }
            let mut response = json_reply(&answer);
            *response.status_mut() = status;
            response
        })
    }
}
