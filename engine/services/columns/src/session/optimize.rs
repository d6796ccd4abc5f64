//! `OPTIMIZE TABLE` and `VACUUM`.

use super::{ATTEMPTS, Reply, Session, changes::Followup};
use crate::{Columns, catalog::user_tables, handle::WRITES};
use holdfast_columnar::{
    Draft, Urge,
    sql::{ErrorKind, Name, Result, Statement},
};

impl Session {
    /// Deletes the expired and the replaced rows of a table, in a transaction of its own. It is retried on conflict,
    /// because the background task and other clients may delete the same rows.
    pub async fn expire(columns: &Columns, table: Name) -> Result<()> {
        let mut session = columns.own_session();
        for attempt in 1.. {
            session.begin(&Statement::Optimize(None).into()).await?;
            session.change(Followup::Expire(table.clone())).await?;
            match session.end().await {
                Err(error) if error.kind == ErrorKind::Conflict && attempt < ATTEMPTS => {
                    tracing::debug!(%error, attempt, "retrying the deletion of expired rows");
                    columns.back_off(attempt).await;
                }
                result => return result,
            }
        }
        unreachable!("the last attempt returns")
    }

    pub(super) async fn optimize(&mut self, name: Option<&Name>) -> Result<Reply> {
        let names = self.scene(Vec::new(), false, None).names;
        let found = match name {
            Some(name) => vec![names.catalog.find(&names.qualify(name))?],
            None => user_tables(&names.catalog).collect(),
        };
        let mut tables = Vec::new();
        for (name, table) in found
            .into_iter()
            .filter(|(name, _)| !names.is_temporary(name))
        {
            names.check(WRITES, name)?;
            if table.schema().details.expires_rows() && !self.transaction().draft.has_changed(name)
            {
                Box::pin(Session::expire(&self.columns, name.clone())).await?;
            }
            tables.push(table.id);
        }
        // Drop the snapshot, which would keep the old files on disk.
        drop(names);
        let transaction = self.transaction();
        if !transaction.is_explicit && transaction.draft.is_empty() {
            transaction.draft = Draft::default();
            transaction.has_snapshot = false;
        }
        if !tables.is_empty() {
            self.columns
                .propose(&holdfast_columnar::Command::Tick)
                .await?;
        }
        for table in tables {
            self.columns.merge(Urge::Optimize(table)).await?;
        }
        Ok(Reply::Done("VACUUM", None))
    }
}
