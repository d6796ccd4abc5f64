//! A client that writes all the time while something is done to its cluster.

use crate::process::engine::{ENGINE, succeed, wait_for};
use std::{
    process::Command,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    thread::{self, JoinHandle},
};

/// Puts one key after another, with the retries of the command line. None may fail.
pub struct Load {
    connection: Vec<String>,
    is_over: Arc<AtomicBool>,
    done: Arc<AtomicUsize>,
    writer: Option<JoinHandle<()>>,
}

impl Load {
    /// Begins to write, with these arguments for talking to nodes.
    pub fn start(mut connection: Vec<String>) -> Load {
        connection.push("--timeout=60s".to_owned());
        let is_over = Arc::new(AtomicBool::new(false));
        let done = Arc::new(AtomicUsize::new(0));
        let own = connection.clone();
        let stop = is_over.clone();
        let count = done.clone();
        let writer = thread::spawn(move || {
            while !stop.load(Ordering::SeqCst) {
                let key = format!("load/{}", count.load(Ordering::SeqCst));
                // It would be refused if a retry were carried out as a second put.
                succeed(
                    Command::new(ENGINE)
                        .args(["kv", "put", &key, "x", "--if-revision=0"])
                        .args(&own),
                );
                count.fetch_add(1, Ordering::SeqCst);
            }
        });
        let load = Load {
            connection,
            is_over,
            done,
            writer: Some(writer),
        };
        load.goes_on();
        load
    }

    /// Waits for some more writes.
    #[track_caller]
    pub fn goes_on(&self) {
        let before = self.done.load(Ordering::SeqCst);
        wait_for("more writes", || {
            assert!(
                self.writer
                    .as_ref()
                    .is_some_and(|writer| !writer.is_finished()),
                "a put has failed"
            );
            self.done.load(Ordering::SeqCst) > before + 5
        });
    }

    /// Stops writing, and checks that all keys are there.
    pub fn end(mut self) {
        self.goes_on();
        self.is_over.store(true, Ordering::SeqCst);
        self.writer
            .take()
            .expect("it runs")
            .join()
            .expect("no put fails");
        let listed = succeed(
            Command::new(ENGINE)
                .args(["kv", "list", "load/"])
                .args(&self.connection),
        );
        assert_eq!(listed.lines().count(), self.done.load(Ordering::SeqCst));
    }
}

impl Drop for Load {
    fn drop(&mut self) {
        self.is_over.store(true, Ordering::SeqCst);
    }
}
