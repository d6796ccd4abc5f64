//! A log that survives power cuts.

use holdfast_host::Host;
use holdfast_log::{LogError, Options};
use holdfast_sim::full::World;
use serde::{Serialize, de::DeserializeOwned};
use std::{
    future::pending,
    marker::PhantomData,
    path::Path,
    sync::{Arc, Mutex, PoisonError},
};

const OPTIONS: Options = Options {
    segment_bytes: 16 << 20,
    max_record_bytes: 16 << 20,
    identity: 0,
    mutant: None,
};

/// A durable log on a machine's disk. Appended records survive crashes.
///
/// If the disk reports an error, the machine restarts and reads the log again.
#[deprecated(note = "use `holdfast-testing`")]
pub struct Log<T> {
    log: Arc<Mutex<holdfast_log::Log>>,
    host: Host,
    world: World,
    node: u32,
    records: PhantomData<fn(T) -> T>,
}

impl<T: Serialize + DeserializeOwned + Send + 'static> Log<T> {
    pub(crate) async fn open(host: &Host, world: &World, node: u32, name: &str) -> (Self, Vec<T>) {
        let directory = format!("/{name}");
        let opened = host.blocking(move |disk| {
            let mut records = Vec::new();
            let log = holdfast_log::Log::open(
                disk,
                Path::new(&directory),
                OPTIONS,
                1,
                0,
                &mut |record| {
                    records.push(
                        postcard::from_bytes(record.payload).expect("this log wrote the record"),
                    );
                },
            );
            log.map(|(log, _)| (log, records))
        });
        match opened.await {
            Ok((log, records)) => {
                let log = Log {
                    log: Arc::new(Mutex::new(log)),
                    host: host.clone(),
                    world: world.clone(),
                    node,
                    records: PhantomData,
                };
                (log, records)
            }
            Err(error) => stop(world, node, error).await,
        }
    }

    /// Appends a record, and returns once it is durable.
    pub async fn append(&mut self, record: &T) {
        let bytes = postcard::to_vec(record).expect("a record is plain data");
        let log = self.log.clone();
        let appended = self.host.blocking(move |disk| {
            let mut log = log.lock().unwrap_or_else(PoisonError::into_inner);
            log.append(0, &[&bytes])?;
            log.sync(disk)
        });
        if let Err(error) = appended.await {
            stop(&self.world, self.node, error).await
        }
    }
}

async fn stop<T>(world: &World, node: u32, error: LogError) -> T {
    world.note(node, || format!("exits after a disk error: {error}"));
    world.exit_process(node);
    pending().await
}
