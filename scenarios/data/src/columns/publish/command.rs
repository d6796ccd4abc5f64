//! A client that publishes a table as `engine columns publish` does, and so races with the leader.

use super::{TABLES, bucket, file_limits};
use bytes::Bytes;
use holdfast_client::{Call, Client, Effect};
use holdfast_columns::{
    api::{SQL_PATH, Show, TableRequest},
    publish::{PublishError, Publisher, Snapshot, TableSource},
};
use holdfast_harness::client::TestClient;
use holdfast_host::BoxFuture;
use holdfast_objects::Store;
use holdfast_sql::ErrorKind;
use http::Method;
use serde_json::Value;

struct Remote(Client);

impl Remote {
    async fn send(&self, sql: &str, format: &str) -> holdfast_sql::Result<Bytes> {
        let target = format!("{SQL_PATH}?format={format}");
        let mut call = Call::new(Method::POST, target, Effect::Command);
        call.body = Bytes::from(sql.to_owned()).into();
        match self.0.send(&call).await {
            Ok(response) => Ok(response.body),
            Err(error) => Err(ErrorKind::Unavailable.because(error.to_string())),
        }
    }

    async fn snapshot(&self, table: &str) -> Option<Snapshot> {
        let table = table.to_owned();
        let table = self.0.ask::<Show>(&TableRequest { table }).await.ok()?;
        let sql = format!(
            "SELECT _data_id, _column_ids FROM holdfast.versions WHERE _table_id = {}",
            table.id
        );
        let reply: Value = serde_json::from_slice(&self.send(&sql, "json").await.ok()?).ok()?;
        let ids = &reply["rows"][0];
        Some(Snapshot::new(table, ids[0].as_str()?, ids[1].as_str()?))
    }
}

impl TableSource for Remote {
    fn query<'a>(
        &'a mut self,
        sql: &'a str,
        max_bytes: usize,
    ) -> BoxFuture<'a, holdfast_sql::Result<Option<Vec<u8>>>> {
        Box::pin(async move {
            let parquet = self.send(sql, "parquet").await?;
            Ok((parquet.len() <= max_bytes).then(|| parquet.into()))
        })
    }
}

pub(super) async fn run(mut client: TestClient) {
    let mut steps = client.world.steps(5..1_200);
    while let Some(rng) = steps.next().await {
        client.rng = rng;
        publish(&mut client).await;
    }
}

/// Publishes the table that has no retention. Returns `None` if that fails before the step.
async fn publish(client: &mut TestClient) -> Option<()> {
    let url = format!("s3://lake/tables/public/{}", TABLES[0]);
    let store = Store::open(&client.host, url.as_ref(), &bucket::section()).await;
    let mut publisher = Publisher::new(&client.host, store.ok()?);
    publisher.file_limits = file_limits(&client.world);
    publisher.prepare().await.ok()?;

    let mut source = Remote(client.rng.pick(&client.clients).clone());
    let snapshot = source.snapshot(TABLES[0]).await?;
    // Faults do not pause clients.
    client.pause(1_500).await;
    match publisher.publish_table(&mut source, &snapshot).await {
        Ok(published) if published.version.is_some() => client.world.mark("client-published"),
        Err(PublishError::Conflict) => client.world.mark("client-lost-race"),
        _ => {}
    }
    Some(())
}
