//! A worker with only the fast lane of `raft-kv`.

use holdfast_kv_fast_lane::{info, menu, run};
use holdfast_replica_harness::settings;
use holdfast_worker::FastLane;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> std::process::ExitCode {
    let mut lane = FastLane::new(info(), run);
    lane.menu = Some(menu(holdfast_record::Lane::Fast));
    lane.planned_clients = |plan| settings::choose(plan).clients;
    holdfast_worker::main(&lane)
}
