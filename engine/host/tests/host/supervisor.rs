//! A panic ends its request or its service, and nothing else.

use holdfast_host::{Host, Owner, Supervisor, TaskEnd, is_contained, tokio_host};
use std::{future::pending, pin::pin};

fn run(test: impl AsyncFnOnce(Host)) {
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let host = tokio_host::host(".".into(), runtime.handle().clone());
    let owner = |task: &str| match task {
        "request" => Owner::Request,
        "mail-send" | "mail-retry" => Owner::Service("mail"),
        "news" => Owner::Service("news"),
        _ => Owner::Process,
    };
    runtime.block_on(test(Supervisor::attach(&host, owner)));
}

#[test]
fn a_panic_ends_all_tasks_of_its_service_and_no_others() {
    run(async |host| {
        let sibling = host.spawn("mail-retry", pending());
        let other = host.spawn("news", pending());

        let request = host.spawn("request", async { panic!("bad request") });
        assert_eq!(request.await, TaskEnd::Panicked);
        assert!(host.supervisor().expect("attached").stopped().is_empty());

        let task = host.spawn("mail-send", async { panic!("no recipient") });
        assert_eq!(task.await, TaskEnd::Panicked);
        assert_eq!(sibling.await, TaskEnd::Returned);
        let stopped = host.supervisor().expect("attached").stopped();
        assert_eq!(stopped.len(), 1);
        assert_eq!(stopped["mail"], "task `mail-send` panicked: no recipient");

        other.abort();
        assert_eq!(other.await, TaskEnd::Aborted);
    });
}

#[test]
fn blocking_job_inherits_panic_isolation_from_its_caller() {
    run(async |host| {
        assert!(!host.blocking(|_| is_contained()).await);
        let job = pin!(host.blocking(|_| is_contained()));
        assert_eq!(host.isolate(job).await, Ok(true));

        let job = pin!(host.blocking(|_| -> () { panic!("bad file") }));
        assert_eq!(host.isolate(job).await, Err("bad file".to_owned()));

        let consensus = host.spawn("consensus", async { assert!(!is_contained()) });
        assert_eq!(consensus.await, TaskEnd::Returned);
    });
}
