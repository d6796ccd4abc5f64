//! The object store's client against the S3 server of the scenario `publish`.

use bytes::Bytes;
use holdfast_data_scenario::columns::publish::bucket::{Bucket, section};
use holdfast_objects::Store;
use holdfast_sim::{
    full::{Settings, run},
    plan::Plan,
};
use std::{io::ErrorKind, time::Duration};

async fn exercise(bucket: Bucket, store: Store) {
    let large = Vec::from_iter((0..9 << 20).map(|index: u32| (index % 251) as u8));
    store.write("large", &large).await.unwrap();
    let read = store.read("large", u64::MAX).await.unwrap();
    assert!(read.unwrap() == large);

    let first = store.read_chunk("large", 0, None).await.unwrap();
    store.write("large", b"").await.unwrap();
    let replaced = store.read_chunk("large", 1, first.version.as_deref()).await;
    assert!(replaced.unwrap_err().to_string().contains("replaced"));
    assert_eq!(store.read("large", 0).await.unwrap(), Some(Bytes::new()));
    assert_eq!(store.read("missing", 0).await.unwrap(), None);

    let names = Vec::from_iter((10..30).map(|number| number.to_string()));
    let log = store.within("log");
    for name in &names {
        log.create(name, "mine".into()).await.unwrap();
        let second = log.create(name, "other".into()).await;
        assert_eq!(second.unwrap_err().kind(), ErrorKind::AlreadyExists);
    }
    assert_eq!(store.list("log", "11").await.unwrap(), names[2..]);

    bucket.lock().uploads.clear();
    bucket.lock().failure_chance = 0.0;
    let mut upload = store.upload("unfinished");
    upload.write(&large).await.unwrap();
    bucket.start_outage((507, "QuotaExceeded"), Duration::from_secs(60));
    assert_eq!(
        upload.finish().await.unwrap_err().kind(),
        ErrorKind::StorageFull
    );
    assert!(bucket.lock().uploads.is_empty(), "the upload is aborted");
}

#[test]
fn objects_are_written_once_and_atomically_despite_failures() {
    for seed in 0..4 {
        let plan = Plan::quiet("objects", seed, 1, 600_000_000_000);
        let ended = run(Settings::new(plan, 2), |world| async move {
            world.machine("idle", |_| std::future::pending());
            let bucket = Bucket::start(&world, 0.1);
            let client = world.client("client", move |host| async move {
                let store = Store::open(&host, "s3://lake/test".as_ref(), &section()).await;
                exercise(bucket, store.unwrap()).await;
            });
            client.await
        });
        assert_eq!(ended.output, Some(Some(())), "{:?}", ended.failures);
    }
}
