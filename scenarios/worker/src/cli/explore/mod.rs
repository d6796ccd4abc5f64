//! Serves a page for exploring a run: play it, rewind it, and inject faults.
//!
//! A fault plan determines the whole run. Each action on the page adds a fault to the plan and replays it, so the
//! server keeps no state.
#![allow(
    clippy::disallowed_types,
    reason = "the explorer runs outside the simulation"
)]

mod server;

use super::{
    RunArgs,
    runner::{Runner, Source, load, plan_of},
};
use crate::Catalog;
use holdfast_record::{Lane, SeedRecord, Timeline};
use holdfast_sim::plan::{NetworkProfile, Plan};
use serde::Serialize;
use server::{Request, Response};
use std::{
    net::{Ipv4Addr, SocketAddr, TcpListener},
    path::{Path, PathBuf},
};

const PAGE: &str = include_str!("page.html");
const STYLE: &str = include_str!("page.css");
const SCRIPT: &str = include_str!("page.js");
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
    directory: PathBuf,
}

/// The result of a run, as the page receives it.
#[derive(Serialize)]
struct Played {
    record: SeedRecord,
    timeline: Timeline,
}

/// Serves the page until the process is stopped. Plans are saved in `directory`.
pub fn explore(
    catalog: &dyn Catalog,
    mut args: RunArgs,
    port: u16,
    directory: &Path,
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
        (None, None, None) if args.scenario == RAFT => {
            let mut plan = Plan::quiet(RAFT, 0, NODES, LASTS_NS);
            plan.lane = lane;
            plan.liveness_ns = 0;
            plan
        }
        // The first seed with several nodes has the size and duration that the workload needs.
        _ => {
            let has_peers = |seed: &u64| {
                catalog
                    .plan(&args.scenario, lane, *seed)
                    .is_some_and(|plan| plan.nodes > 1)
            };
            of_seed((0..100).find(has_peers).unwrap_or(0))?.with(|plan| {
                plan.faults.clear();
                plan.events.clear();
                plan.network = NetworkProfile::default();
            })
        }
    };
    let explorer = Explorer {
        runner,
        scenario: args.scenario,
        first,
        directory: directory.to_owned(),
    };
    // Fail now if this scenario cannot be played, before the user opens the page.
    explorer.play(&explorer.first)?;

    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
    let describe = |error: std::io::Error| format!("{address}: {error}");
    let listener = TcpListener::bind(address).map_err(describe)?;
    println!("open http://{}", listener.local_addr().map_err(describe)?);
    server::serve(&listener, &|request| explorer.handle(request)).map_err(describe)
}

/// Returns the lane in which a scenario has nodes and messages to show.
fn default_lane(catalog: &dyn Catalog, scenario: &str) -> Lane {
    let scenarios = catalog.scenarios().into_iter();
    let lanes = scenarios
        .filter(|info| info.name == scenario)
        .flat_map(|info| info.lanes);
    let lanes = lanes.map(|info| info.lane).filter(|_| scenario != RAFT);
    lanes.max().unwrap_or(Lane::Fast)
}

impl Explorer {
    fn handle(&self, request: Request) -> Response {
        let plan = || {
            let plan = Plan::from_json("the plan", &String::from_utf8_lossy(&request.body));
            plan.map_err(|error| error.to_string())
        };
        let json = |result: Result<String, String>| match result {
            Ok(json) => Response::ok("application/json", json),
            Err(message) => Response::error("400 Bad Request", message),
        };
        match (request.method.as_str(), request.path.as_str()) {
            ("GET", "/") => {
                let page = PAGE.replace("{{scenario}}", &self.first.scenario);
                Response::ok("text/html; charset=utf-8", page)
            }
            ("GET", "/page.css") => Response::ok("text/css", STYLE),
            ("GET", "/page.js") => Response::ok("text/javascript", SCRIPT),
            ("GET", "/plan") => json(Ok(self.first.to_json())),
            ("POST", "/play") => json(plan().and_then(|plan| self.play(&plan))),
            ("POST", "/save") => json(plan().and_then(|plan| self.save(&plan))),
            _ => Response::error("404 Not Found", "page not found"),
        }
    }

    /// Runs a plan. Returns its record and timeline as JSON.
    fn play(&self, plan: &Plan) -> Result<String, String> {
        let (record, timeline) = self.runner.describe(Source::Plan(plan), RUN_SECONDS)?;
        serde_json::to_string(&Played { record, timeline }).map_err(|error| error.to_string())
    }

    /// Saves a plan to a new file. Returns the command that replays it, as JSON.
    fn save(&self, plan: &Plan) -> Result<String, String> {
        let describe_error =
            |error: std::io::Error| format!("{}: {error}", self.directory.display());
        std::fs::create_dir_all(&self.directory).map_err(describe_error)?;
        let file = |number: u32| {
            self.directory
                .join(format!("{}-{number}.json", plan.scenario))
        };
        let file = (1..).map(file).find(|file| !file.exists());
        let file = file.expect("there are enough numbers");
        std::fs::write(&file, plan.to_json()).map_err(describe_error)?;
        let again = format!(
            "cargo xtask simulate {} --replay {}",
            self.scenario,
            file.display()
        );
        serde_json::to_string(&again).map_err(|error| error.to_string())
    }
}
