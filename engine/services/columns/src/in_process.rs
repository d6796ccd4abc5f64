//! In-process table access for other services of the node, which append and read rows without a client connection.

use crate::{
    Columns,
    api::problem,
    input::Input,
    session::{Reply, Request, Session},
    spool::Spool,
};
use holdfast_api::{Problem, auth::Identity};
use holdfast_sql::{
    Batch, Dialect, ErrorKind, Name, Result, Statement,
    statement::{CopyOptions, Target},
};
use std::sync::Arc;

impl Session {
    pub(crate) async fn run(&mut self, statement: &str) -> Result<Reply> {
        let request = self.parse(statement.to_owned()).await?.remove(0);
        self.execute_last(&request).await
    }
}

impl Columns {
    pub(crate) fn internal_session(&self) -> Session {
        Session::new(self, Identity::of_the_node(), Dialect::Postgres)
    }

    /// Appends CSV rows to the given columns of a table, in one transaction. If the table does not exist, runs the
    /// `create` statement first.
    ///
    /// # Errors
    /// Fails if the rows are invalid for the table, or the cluster does not acknowledge them.
    pub async fn append(
        &self,
        (table, columns): (&str, &[&str]),
        create: &str,
        csv: &[u8],
    ) -> std::result::Result<(), Problem> {
        let options = CopyOptions {
            format: "csv".to_owned(),
            ..CopyOptions::default()
        };
        let target = Target {
            table: Name::new("", table),
            columns: columns.iter().map(|name| (*name).to_owned()).collect(),
        };
        let spool = Spool::new(self).with(self, csv).await.map_err(problem)?;
        let input = Input {
            spool,
            start: 0,
            options: options.clone(),
            is_clickhouse: false,
            forced_nulls: Default::default(),
            zone: Default::default(),
            import: None,
        };
        let request = Request {
            input: Some(Arc::new(input)),
            ..Statement::CopyIn(target, options).into()
        };
        let mut session = self.internal_session();
        let mut done = session.execute_last(&request).await;
        if done
            .as_ref()
            .is_err_and(|error| error.kind == ErrorKind::NoTable)
        {
            session.run(create).await.map_err(problem)?;
            done = session.execute_last(&request).await;
        }
        done.map(drop).map_err(problem)
    }

    /// Passes each batch of a query to `take`, which returns the current memory use of the state. That memory is
    /// charged to the query. A missing table is treated as empty.
    ///
    /// # Errors
    /// Fails if the query or `take` fails, or the memory budget is exhausted.
    pub async fn fold<S: Send + 'static>(
        &self,
        query: &str,
        state: S,
        take: fn(&mut S, &Batch) -> Result<usize>,
    ) -> std::result::Result<S, Problem> {
        match self.internal_session().run(query).await {
            Ok(Reply::Rows(stream)) => stream.fold(state, take).await.map_err(problem),
            Err(error) if error.kind != ErrorKind::NoTable => Err(problem(error)),
            _ => Ok(state),
        }
    }
}
