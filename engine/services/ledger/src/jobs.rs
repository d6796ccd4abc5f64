//! Runs the jobs of the books beside the thread that applies commands.

use holdfast_host::Host;
use holdfast_ledger_books::Job;
use tokio::sync::mpsc::UnboundedReceiver;

/// Runs each job on its own thread, so that a long merge delays no other. Returns when the books are closed.
pub(crate) async fn run_jobs(host: &Host, mut jobs: UnboundedReceiver<Job>) {
    while let Some(job) = jobs.recv().await {
        let worker = host.clone();
        host.spawn("ledger-job", async move {
            worker.blocking(|disk| job.run(disk)).await.deliver();
        });
    }
}
