//! Clients of three kinds in the simulator: over gRPC, over WebSocket, and pages of another site in a browser. Each gets
//! in with the right key, and gets an error in its own protocol when it does not.

use bytes::Bytes;
use futures_util::{SinkExt, StreamExt};
use holdfast_api::{
    Scope,
    client::{Call, Client, ClientConfig, Effect},
    grpc::GrpcServices,
    table::Access,
};
use holdfast_crdt::{Document, Reader, StateVector, put_buffer};
use holdfast_harness::run_world;
use holdfast_host::{BoxFuture, Host};
use holdfast_http::rt::{HostExecutor, HostIo, HostTimer};
use holdfast_node::{
    Node,
    config::{AuthKey, AuthMode, EngineConfig},
};
use holdfast_runtime::Hooks;
use holdfast_secrets::api_key::ApiKey;
use holdfast_sim::{
    full::{Settings, World},
    plan::{PacketOrder, Plan},
};
use http_body_util::{BodyExt, Empty};
use hyper::{
    Method, Request, Response,
    body::Incoming,
    client::conn::{http1, http2},
};
use rand_chacha::{ChaCha8Rng, rand_core::SeedableRng};
use std::{
    net::SocketAddr,
    task::{Context, Poll},
    time::Duration,
};
use tokio_tungstenite::{
    client_async,
    tungstenite::{Error as SocketError, Message},
};
use tonic::{Code, Status, body::Body, codegen::Service};
use tonic_health::pb::{
    HealthCheckRequest, HealthCheckResponse,
    health_check_response::ServingStatus,
    health_client::HealthClient,
    health_server::{Health, HealthServer},
};

const RANGE: &str = "/v1/kv/range?prefix=a";
const MINUTE: Duration = Duration::from_secs(60);
const PORT: u16 = 7480;
/// The site whose pages may call the node.
const SITE: &str = "https://app.example";

fn address() -> SocketAddr {
    SocketAddr::new(World::ip(0), PORT)
}

fn key(seed: u64) -> ApiKey {
    ApiKey::generate(&mut ChaCha8Rng::seed_from_u64(seed))
}

const READER: u64 = 1;
const WRITER: u64 = 2;
const OUTSIDER: u64 = 3;
const AUTHOR: u64 = 4;

fn config() -> EngineConfig {
    let mut config = EngineConfig::default();
    config.node.data = "/data".into();
    config.node.listen = address();
    config.node.peer_listen = SocketAddr::new(World::ip(0), PORT + 1);
    config.node.insecure = true;
    config.http.origins = vec![SITE.to_owned()];
    config.auth.mode = AuthMode::Keys;
    let keys = [
        (READER, "kv:read"),
        (WRITER, "kv:write"),
        (AUTHOR, "documents:read documents:write"),
    ];
    let keys = keys.map(|(seed, scopes)| AuthKey {
        id: key(seed).id(),
        hash: key(seed).hash(),
        scopes: scopes
            .split(' ')
            .map(|scope| scope.parse().expect("a scope"))
            .collect(),
        expires: None,
        name: String::new(),
    });
    config.auth.keys = keys.into();
    config
}

/// A gRPC service that asks for a scope: it has the name and the messages of the health service, and always serves.
#[derive(Clone)]
struct Guarded;

#[tonic::async_trait]
impl Health for Guarded {
    type WatchStream = tokio_stream::Pending<Result<HealthCheckResponse, Status>>;

    async fn check(
        &self,
        _: tonic::Request<HealthCheckRequest>,
    ) -> Result<tonic::Response<HealthCheckResponse>, Status> {
        let status = ServingStatus::Serving.into();
        Ok(tonic::Response::new(HealthCheckResponse { status }))
    }

    async fn watch(
        &self,
        _: tonic::Request<HealthCheckRequest>,
    ) -> Result<tonic::Response<Self::WatchStream>, Status> {
        Ok(tonic::Response::new(tokio_stream::pending()))
    }
}

fn guarded(services: GrpcServices) -> GrpcServices {
    services.with(Access::Scope(Scope::KV_READ), HealthServer::new(Guarded))
}

/// Runs a client against a node of its own, on a network that loses and reorders.
fn visit<F>(
    grpc: Option<fn(GrpcServices) -> GrpcServices>,
    client: impl FnOnce(Host) -> F + Send + 'static,
) where
    F: Future<Output = ()> + Send + 'static,
{
    let mut settings = Settings::new(Plan::quiet("doors", 7, 1, MINUTE.as_nanos() as u64), 1);
    settings.plan.network.loss = 0.05;
    settings.plan.network.order = PacketOrder::Independent;
    let ended = run_world(settings, move |world| async move {
        world.machine("node-1", move |host| async move {
            let hooks = Hooks {
                grpc,
                ..Hooks::default()
            };
            let node = Node::launch_with(host, config(), hooks).await;
            let node = node.expect("it starts");
            let reason = node.failed().await;
            panic!("{reason}");
        });
        let visited = world.client("client", move |host| async move {
            let mut config = ClientConfig::new(vec![address().to_string()]);
            config.api_key = Some(key(READER));
            let read = Call::new(Method::GET, RANGE, Effect::Read);
            let led: Result<serde_json::Value, _> = Client::new(&host, config).call(read).await;
            led.expect("the node leads itself soon");
            client(host).await;
        });
        visited.await.expect("the client comes to its end");
    });
    assert_eq!(ended.failures, []);
    assert!(ended.output.is_some(), "it ends in time");
}

async fn connection(host: &Host) -> HostIo {
    let stream = host.network.connect(address()).await;
    HostIo::new(host, stream.expect("it listens"), Bytes::new(), MINUTE)
}

/// One HTTP/2 connection, as tonic's clients want it.
#[derive(Clone)]
struct Channel(http2::SendRequest<Body>);

impl Channel {
    async fn open(host: &Host) -> Channel {
        let mut builder = http2::Builder::new(HostExecutor(host.clone()));
        builder.timer(HostTimer::new(host));
        let (sender, connection) = builder
            .handshake(connection(host).await)
            .await
            .expect("HTTP/2");
        host.spawn("connection", async move {
            // It ends with the client.
            let _ = connection.await;
        });
        Channel(sender)
    }
}

impl Service<Request<Body>> for Channel {
    type Response = Response<Incoming>;
    type Error = hyper::Error;
    type Future = BoxFuture<'static, Result<Response<Incoming>, hyper::Error>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), hyper::Error>> {
        self.0.poll_ready(cx)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        Box::pin(self.0.send_request(request))
    }
}

/// Asks for the health of `service`, with the key of `seed`.
async fn check(channel: &Channel, service: &str, seed: Option<u64>) -> Result<i32, Code> {
    let origin = format!("http://{}", address()).parse().expect("a URI");
    let mut client = HealthClient::with_origin(channel.clone(), origin);
    let service = service.to_owned();
    let mut request = tonic::Request::new(HealthCheckRequest { service });
    if let Some(seed) = seed {
        let value = format!("Bearer {}", key(seed).reveal());
        let value = value.parse().expect("ASCII");
        request.metadata_mut().insert("authorization", value);
    }
    let response = client.check(request).await;
    response
        .map(|response| response.into_inner().status)
        .map_err(|status| status.code())
}

const SERVING: i32 = ServingStatus::Serving as i32;

#[test]
fn grpc_health_check_reports_service_status() {
    visit(None, |host| async move {
        let channel = Channel::open(&host).await;
        assert_eq!(check(&channel, "kv", None).await, Ok(SERVING));
        assert_eq!(check(&channel, "none", None).await, Err(Code::NotFound));
    });
}

#[test]
fn grpc_service_requires_an_api_key_with_its_scope() {
    visit(Some(guarded), |host| async move {
        let channel = Channel::open(&host).await;
        for (seed, expected) in [
            (Some(READER), Ok(SERVING)),
            (Some(WRITER), Err(Code::PermissionDenied)),
            (Some(OUTSIDER), Err(Code::Unauthenticated)),
            (None, Err(Code::Unauthenticated)),
        ] {
            assert_eq!(check(&channel, "kv", seed).await, expected, "{seed:?}");
        }
    });
}

#[test]
fn websocket_watch_enforces_api_key_permissions() {
    visit(None, |host| async move {
        let open = async |seed| {
            let key = key(seed);
            let target = format!(
                "ws://{}/v1/kv/watch?prefix=a&key={}",
                address(),
                key.reveal()
            );
            let stream = host.network.connect(address()).await.expect("it listens");
            client_async(target, stream).await
        };
        let (mut socket, _) = open(READER).await.expect("it is let in");
        let first = socket.next().await.expect("a message").expect("a text");
        assert!(
            first.to_text().expect("a text").contains("created"),
            "{first}"
        );
        socket
            .send(Message::Ping("?".into()))
            .await
            .expect("it is there");
        let pong = socket.next().await.expect("a message").expect("a pong");
        assert_eq!(pong, Message::Pong("?".into()));
        for (seed, status) in [(WRITER, 403), (OUTSIDER, 401)] {
            match open(seed).await {
                Err(SocketError::Http(response)) => assert_eq!(response.status(), status),
                other => panic!("{other:?}"),
            }
        }
    });
}

/// A message of y-websocket.
fn sync(step: u8, body: &[u8]) -> Message {
    let mut message = vec![0, step];
    put_buffer(&mut message, body);
    Message::binary(message)
}

/// An update with a text larger than a connection's window.
fn long_text(author: u64) -> Vec<u8> {
    let mut document = Document::default();
    let mut edit = document.edit(author);
    let text = "x".repeat(200_000);
    edit.write(&"text".into(), 0, &text)
        .expect("it is short enough");
    edit.finish().expect("it changes something")
}

#[test]
fn websocket_keeps_reading_while_sending_large_messages() {
    visit(None, |host| async move {
        let open = async || {
            let key = key(AUTHOR);
            let target = format!("ws://{}/v1/documents/notes?key={}", address(), key.reveal());
            let stream = host.network.connect(address()).await.expect("it listens");
            let (socket, _) = client_async(target, stream).await.expect("it is let in");
            socket
        };
        let mut first = open().await;
        first
            .send(sync(2, &long_text(1)))
            .await
            .expect("it is there");
        // It writes all before it reads, and asks for much.
        let mut second = open().await;
        let saying = async {
            second.send(sync(0, &[0])).await.expect("it is there");
            second.send(sync(2, &long_text(2))).await
        };
        let sent = host.timeout(MINUTE / 6, saying).await;
        sent.expect("the node reads").expect("it is there");
        let mut document = Document::default();
        while document.length(&"text".into()) < 400_000 {
            let message = second.next().await.expect("a message").expect("a message");
            let message = message.into_data();
            if let [0, 1 | 2, body @ ..] = &message[..] {
                let update = Reader(body).buffer().expect("the node writes it");
                document.apply(update).expect("the node writes it");
            }
            if let [0, 0, ..] = &message[..] {
                let all = document.encode(&StateVector::default());
                second.send(sync(1, &all)).await.expect("it is there");
            }
        }
    });
}

#[test]
fn cors_allows_only_listed_origins() {
    visit(None, |host| async move {
        let (mut sender, connection) = http1::handshake(connection(&host).await)
            .await
            .expect("HTTP/1.1");
        host.spawn("connection", async move {
            let _ = connection.await;
        });
        for (origin, seed, status) in [
            (SITE, READER, 200),
            (SITE, WRITER, 403),
            (SITE, OUTSIDER, 401),
            ("https://other.example", READER, 403),
        ] {
            sender.ready().await.expect("it is kept");
            let request = Request::get(RANGE)
                .header("host", address().to_string())
                .header("origin", origin)
                .header("authorization", format!("Bearer {}", key(seed).reveal()));
            let request = request.body(Empty::<Bytes>::new()).expect("a request");
            let response = sender.send_request(request).await.expect("an answer");
            assert_eq!(response.status(), status, "{origin} {seed}");
            let allowed = response.headers().get("access-control-allow-origin");
            let is_allowed = allowed.is_some_and(|allowed| allowed == SITE);
            assert_eq!(is_allowed, origin == SITE, "{allowed:?}");
            let body = response.into_body().collect().await;
            assert!(!body.expect("a body").to_bytes().is_empty());
        }
    });
}
