//! One suite that must pass both on Linux and on a simulated machine.

/// Declares two tests for each function. It gets an empty directory, and a tokio runtime on which it may block.
macro_rules! on_both {
    ($($case:ident),* $(,)?) => {$(
        mod $case {
            fn run() {
                let directory = tempfile::tempdir().unwrap();
                super::$case(directory.path());
                directory.close().unwrap();
            }

            #[test]
            fn on_linux() {
                let runtime = tokio::runtime::Runtime::new().unwrap();
                runtime.block_on(runtime.spawn_blocking(run)).unwrap();
            }

            #[holdfast_testing::test(nodes = 0, seeds = 8, faults = [], shrink_seconds = 0)]
            fn simulated(sim: &mut holdfast_testing::Sim) {
                sim.machine("idle", std::future::pending);
                sim.client("test", async { tokio::task::spawn_blocking(run).await.unwrap() });
            }
        }
    )*};
}

mod events;
mod files;
mod sockets;

use std::{fmt::Debug, io};

/// Returns the error number of a call that must fail.
#[track_caller]
fn errno<T: Debug>(result: io::Result<T>) -> i32 {
    result.unwrap_err().raw_os_error().unwrap()
}

fn block_on<F: Future>(future: F) -> F::Output {
    tokio::runtime::Handle::current().block_on(future)
}
