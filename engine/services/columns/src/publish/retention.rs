//! Publishes a table from within a node, and drops the rows that have been published for long enough.
//!
//! The transaction that drops rows also records the first key that remains. The next step can therefore tell them from
//! rows that a user has deleted, whichever node takes it.

use super::{
    Published, Publisher, Result,
    log::Commit,
    merge::missing,
    table::{Snapshot, TableSource, number},
};
use crate::{
    Columns,
    api::describe,
    catalog::{column_ids, user_tables},
    session::{Reply, Session},
};
use holdfast_columnar::{Exchange, Exporter};
use holdfast_host::BoxFuture;
use holdfast_planted::planted;
use holdfast_sql::{ErrorKind, Name};

/// The table that has the first local `_row` for each Delta table.
const BOUNDARIES: &str = "holdfast_retention";

/// A repeatable-read transaction.
struct Transaction {
    session: Session,
    has_boundaries: bool,
}

impl TableSource for Transaction {
    fn query<'a>(
        &'a mut self,
        sql: &'a str,
        max_bytes: usize,
    ) -> BoxFuture<'a, holdfast_sql::Result<Option<Vec<u8>>>> {
        Box::pin(async move {
            let Reply::Rows(mut stream) = self.session.run(sql).await? else {
                unreachable!("a query returns rows");
            };
            let exporter = Exporter::new(Exchange::Parquet, &stream.fields)?;
            stream.encode_with(Box::new(exporter));
            let mut parquet = Vec::new();
            while !stream.is_over() && parquet.len() <= max_bytes {
                parquet.extend(stream.next_chunk(usize::MAX).await?);
            }
            Ok((parquet.len() <= max_bytes).then_some(parquet))
        })
    }
}

impl Transaction {
    async fn begin(
        columns: &Columns,
        name: &Name,
    ) -> holdfast_sql::Result<(Transaction, Snapshot)> {
        let mut session = columns.internal_session();
        let catalog = session.begin_snapshot().await?;
        let (name, table) = catalog.find(name)?;
        if !user_tables(&catalog).any(|(other, _)| other == name) {
            return Err(ErrorKind::Invalid.because(format!("{name} is not a table")));
        }

        let ids = column_ids(table.schema());
        let snapshot = Snapshot::new(describe(name, table), &columns.data_id(), &ids);
        let transaction = Transaction {
            session,
            has_boundaries: catalog.get(&Name::new(Name::PUBLIC, BOUNDARIES)).is_some(),
        };
        Ok((transaction, snapshot))
    }
}

fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

impl Publisher {
    /// Takes one step for a table of this node.
    pub(super) async fn publish_local(
        &mut self,
        columns: &Columns,
        name: &Name,
    ) -> Result<Published> {
        // The snapshot must not be older than the log.
        self.refresh().await?;
        let (mut transaction, snapshot) = Transaction::begin(columns, name).await?;
        let mut commit = self.log.unchanged();
        commit.has_retention |= self.keep_local.is_some();
        if transaction.has_boundaries && !planted!("retention-not-recorded") {
            let id = literal(self.log.id());
            let sql = format!("SELECT max(first_row) FROM {BOUNDARIES} WHERE delta_table = {id}");
            commit.archived = commit.archived.max(number(&mut transaction, &sql).await?);
        }

        let published = self.update(&mut transaction, &snapshot, commit).await?;
        drop(transaction);
        self.drop_expired(columns, name).await?;
        Ok(published)
    }

    async fn drop_expired(&mut self, columns: &Columns, name: &Name) -> Result<()> {
        let first_key = self.log.archived();
        let cutoff = self.expired_before();
        let mut files = self.log.files();
        files.retain(|file| file.keys.start >= first_key);
        let expired = files.iter().take_while(|file| file.published_at < cutoff);
        let expired = &files[..expired.count()];
        let Some(end) = expired.last().map(|file| file.keys.end) else {
            return Ok(());
        };
        for file in expired {
            if planted!("delta-file-not-verified") {
                break;
            }
            let tail = self
                .store
                .read_chunk(&file.path, file.bytes - 1, None)
                .await?;
            if tail.object_bytes != file.bytes {
                return Err(missing(file));
            }
        }

        // If the rows have changed since they were published, the next step publishes them first.
        let (mut transaction, snapshot) = Transaction::begin(columns, name).await?;
        let rows: u64 = expired.iter().map(|file| file.rows).sum();
        if snapshot.definition != self.log.definition()
            || snapshot.count(&mut transaction, &(first_key..end)).await? != rows
        {
            return Ok(());
        }
        let id = literal(self.log.id());
        for statement in [
            format!("DELETE FROM {name} WHERE _row < {end}"),
            format!("CREATE TABLE IF NOT EXISTS {BOUNDARIES} (delta_table text, first_row bigint)"),
            format!("DELETE FROM {BOUNDARIES} WHERE delta_table = {id} AND first_row <= {end}"),
            format!("INSERT INTO {BOUNDARIES} VALUES ({id}, {end})"),
            "COMMIT".to_owned(),
        ] {
            match transaction.session.run(&statement).await {
                Err(error) if error.kind == ErrorKind::Conflict => return Ok(()),
                done => drop(done?),
            }
        }

        let commit = Commit {
            archived: end,
            ..self.log.unchanged()
        };
        self.commit(commit).await.map(drop)
    }
}
