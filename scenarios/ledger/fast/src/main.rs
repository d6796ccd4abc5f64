//! A worker with only the fast lane of `ledger`.

use holdfast_ledger_fast_lane::{info, run};
use holdfast_worker::FastLane;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> std::process::ExitCode {
    holdfast_worker::main(&FastLane::new(info(), run))
}
