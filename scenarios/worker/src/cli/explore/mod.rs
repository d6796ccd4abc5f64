//! Serves a page for exploring a run: play it, rewind it, and inject faults.
//!
//! A fault plan determines the whole run. Each action on the page adds a fault to the plan and replays it, so the
//! server keeps no state.

use super::{
    RunArgs,
    runner::{Runner, Source, load, plan_of},
};
use crate::Catalog;
use bytes::Bytes;
use holdfast_host::{Host, Stream, tokio_host};
use holdfast_http::rt::{HostIo, HostTimer};
use holdfast_record::{Lane, SeedRecord, Timeline};
use holdfast_sim::plan::{FaultPlan, NetworkProfile, Plan};
use http::{Method, Request, Response, StatusCode, header};
use http_body_util::{BodyExt, Full, Limited};
use hyper::{body::Incoming, server::conn::http1, service::service_fn};
use serde::Serialize;
use std::{
    convert::Infallible,
    net::{Ipv4Addr, SocketAddr},
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

const PAGE: &str = include_str!("page.html");
const STYLE: &str = include_str!("page.css");
const SCRIPT: &str = include_str!("page.js");
/// The largest plan accepted, in bytes.
const MAX_PLAN: usize = 8 << 20;
const TIMEOUT: Duration = Duration::from_secs(60);
/// The CPU time limit of a run, in seconds.
const RUN_SECONDS: u64 = 30;
/// The only scenario whose fast lane draws its nodes and messages.
const RAFT: &str = "raft-kv";
/// The node count and duration of its run, if that starts without a seed or a plan.
const NODES: u32 = 3;
const LASTS_NS: u64 = 10_000_000_000;

struct Explorer {
    runner: Runner,
    /// The scenario's name on the command line.
    scenario: String,
    first: Plan,
    folder: PathBuf,
}

/// The result of a run, as the page receives it.
#[derive(Serialize)]
struct Played {
    record: SeedRecord,
    timeline: Timeline,
}

/// Serves the page until the process is stopped. Plans are saved in `folder`.
pub fn explore(
    catalog: &dyn Catalog,
    mut args: RunArgs,
    port: u16,
    folder: &Path,
) -> Result<(), String> {
    let saved = args.replay.as_deref().map(load).transpose()?;
    let lane = args.lane.or(saved.as_ref().map(|plan| plan.lane));
    let lane = lane.unwrap_or_else(|| default_lane(catalog, &args.scenario));
    args.lane = Some(lane);

    let runner = Runner::new(&args)?;
    let of_seed = |seed| plan_of(&runner.describe(Source::Seed(seed), RUN_SECONDS)?.1);
    let first = match (saved, args.seed, catalog.first_plan(&args.scenario, lane)) {
        (Some(plan), ..) | (None, None, Some(plan)) => plan,
        (None, Some(seed), _) => of_seed(seed)?,
        _ if args.scenario == RAFT => {
            let mut plan = FaultPlan::quiet(RAFT, 0, NODES, LASTS_NS);
            (plan.lane, plan.liveness_ns) = (lane, 0);
            plan.into()
        }
        // The first seed with several nodes has the size and duration that the workload needs.
        _ => {
            let has_peers = |seed: &u64| {
                catalog
                    .plan(&args.scenario, lane, *seed)
                    .is_some_and(|it| it.nodes > 1)
            };
            of_seed((0..100).find(has_peers).unwrap_or(0))?.with(|plan| {
                plan.faults.clear();
                plan.events.clear();
                plan.network = NetworkProfile::default();
            })
        }
    };
    let explorer = Arc::new(Explorer {
        runner,
        scenario: args.scenario,
        first,
        folder: folder.to_owned(),
    });
    // Fail now if this scenario cannot be played, before the user opens the page.
    explorer.play(&explorer.first)?;
    let runtime = tokio::runtime::Runtime::new().map_err(|error| error.to_string())?;
    let host = tokio_host::host(folder.to_owned(), runtime.handle().clone());
    runtime.block_on(serve(host, explorer, port))
}

/// Returns the lane in which a scenario has nodes and messages to show.
fn default_lane(catalog: &dyn Catalog, scenario: &str) -> Lane {
    let scenarios = catalog.scenarios().into_iter();
    let lanes = scenarios
        .filter(|it| it.name == scenario)
        .flat_map(|it| it.lanes);
    let lanes = lanes.map(|it| it.lane).filter(|_| scenario != RAFT);
    lanes.max().unwrap_or(Lane::Fast)
}

async fn serve(host: Host, explorer: Arc<Explorer>, port: u16) -> Result<(), String> {
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
    let listener = host.network.listen(address).await;
    let mut listener = listener.map_err(|error| format!("{address}: {error}"))?;
    println!("open http://{}", listener.local_addr());
    loop {
        let accepted = listener.accept().await;
        let (stream, _) = accepted.map_err(|error| error.to_string())?;
        host.spawn("browser", speak(host.clone(), stream, explorer.clone()));
    }
}

async fn speak(host: Host, stream: Stream, explorer: Arc<Explorer>) {
    let service = service_fn(|request| {
        let explorer = explorer.clone();
        async move { Ok::<_, Infallible>(explorer.answer(request).await) }
    });
    let io = HostIo::new(&host, stream, Bytes::new(), TIMEOUT);
    let mut builder = http1::Builder::new();
    // Ignore errors, which only mean that the browser's connection has ended.
    let _ = builder
        .timer(HostTimer::new(&host))
        .serve_connection(io, service)
        .await;
}

impl Explorer {
    async fn answer(self: Arc<Self>, request: Request<Incoming>) -> Response<Full<Bytes>> {
        let path = request.uri().path().to_owned();
        if !is_from_here(&request) {
            let why =
                "this page is only served to browsers on this machine, at 127.0.0.1 or localhost";
            return reply(StatusCode::FORBIDDEN, "text/plain", why);
        }
        match (request.method(), path.as_str()) {
            (&Method::GET, "/") => {
                let page = PAGE.replace("{{scenario}}", &self.first.scenario);
                reply(StatusCode::OK, "text/html; charset=utf-8", page)
            }
            (&Method::GET, "/page.css") => reply(StatusCode::OK, "text/css", STYLE),
            (&Method::GET, "/page.js") => reply(StatusCode::OK, "text/javascript", SCRIPT),
            (&Method::GET, "/plan") => {
                reply(StatusCode::OK, "application/json", self.first.to_json())
            }
            (&Method::POST, "/play" | "/save") => {
                let body = Limited::new(request.into_body(), MAX_PLAN).collect().await;
                let Ok(body) = body else {
                    return reply(
                        StatusCode::PAYLOAD_TOO_LARGE,
                        "text/plain",
                        "the plan is too large",
                    );
                };
                let body = body.to_bytes();
                let done = tokio::task::spawn_blocking(move || {
                    let plan = Plan::from_json("the plan", &String::from_utf8_lossy(&body));
                    let plan = plan.map_err(|error| error.to_string())?;
                    match path.as_str() {
                        "/play" => self.play(&plan),
                        _ => self.save(&plan),
                    }
                });
                match done.await {
                    Ok(Ok(json)) => reply(StatusCode::OK, "application/json", json),
                    Ok(Err(why)) => reply(StatusCode::BAD_REQUEST, "text/plain", why),
                    Err(error) => reply(
                        StatusCode::INTERNAL_SERVER_ERROR,
                        "text/plain",
                        error.to_string(),
                    ),
                }
            }
            _ => reply(StatusCode::NOT_FOUND, "text/plain", "page not found"),
        }
    }

    /// Runs a plan. Returns its record and timeline as JSON.
    fn play(&self, plan: &Plan) -> Result<String, String> {
        let (record, timeline) = self.runner.describe(Source::Plan(plan), RUN_SECONDS)?;
        serde_json::to_string(&Played { record, timeline }).map_err(|error| error.to_string())
    }

    /// Saves a plan to a new file. Returns the command that replays it, as JSON.
    fn save(&self, plan: &Plan) -> Result<String, String> {
        let wrong = |error: std::io::Error| format!("{}: {error}", self.folder.display());
        std::fs::create_dir_all(&self.folder).map_err(wrong)?;
        let file = |number: u32| self.folder.join(format!("{}-{number}.json", plan.scenario));
        let file = (1..).map(file).find(|file| !file.exists());
        let file = file.expect("there are enough numbers");
        std::fs::write(&file, plan.to_json()).map_err(wrong)?;
        let again = format!(
            "cargo xtask simulate {} --replay {}",
            self.scenario,
            file.display()
        );
        serde_json::to_string(&again).map_err(|error| error.to_string())
    }
}

/// Checks `Host` and `Origin`, so that other websites cannot send requests through the user's browser.
fn is_from_here(request: &Request<Incoming>) -> bool {
    let header = |name| {
        request
            .headers()
            .get(name)
            .and_then(|value| value.to_str().ok())
    };
    let is_local = |host: &str| {
        let name = host.rsplit_once(':').map_or(host, |(name, _)| name);
        matches!(name, "127.0.0.1" | "localhost")
    };
    let origin = header(header::ORIGIN).map(|origin| origin.strip_prefix("http://"));
    header(header::HOST).is_some_and(is_local)
        && origin.is_none_or(|origin| origin == header(header::HOST))
}

fn reply(status: StatusCode, kind: &str, body: impl Into<Bytes>) -> Response<Full<Bytes>> {
    let response = Response::builder()
        .status(status)
        .header(header::CONTENT_TYPE, kind)
        .header(header::CACHE_CONTROL, "no-store")
        .header(
            header::CONTENT_SECURITY_POLICY,
            "default-src 'none'; style-src 'self'; script-src 'self'; connect-src 'self'",
        );
    response
        .body(Full::new(body.into()))
        .expect("all of it is known")
}
