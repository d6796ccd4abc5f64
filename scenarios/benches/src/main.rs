//! Benchmarks, run with the same allocator as the `seeds` binary, whose speed they measure.

use std::process::ExitCode;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    holdfast_benches::benches()
}
