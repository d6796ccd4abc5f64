//! `holdfast-sim`: runs scenario files.

use std::process::ExitCode;

/// A simulation makes many small, short-lived allocations.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    holdfast_simulator::main()
}
