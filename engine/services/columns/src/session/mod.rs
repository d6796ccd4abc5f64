//! Runs the statements of one client, for all front ends.
//!
//! Every statement belongs to a transaction, which is either opened by `BEGIN` or lasts until the front end
//! [ends](Session::end) it. Each statement sees the latest state of the tables that its transaction has not changed.

mod alter;
mod changes;
mod control;
mod define;
mod drop;
mod effects;
mod followups;
mod load;
mod optimize;
mod query;
mod rows;
mod sink;
mod views;

use crate::{
    Columns,
    access::{READS, WRITES},
    activity::Activity,
    catalog::UsedValues,
    clickhouse::settings::check_no_effect,
    error::{error_of, read_only_violation},
    handle::BackgroundTask,
    inline,
    input::{Input, Report},
    job::JobLimits,
    response::{Header, ResultStream},
    settings::Settings,
};
use effects::Followup;
use holdfast_api::{
    Consistency,
    admin_trail::Outcome,
    audit::{Audit, Record},
    auth::Identity,
    budget,
};
use holdfast_columnar::{Done, Draft, Key, Step, Temporary};
use holdfast_host::BoxFuture;
use holdfast_planted::planted;
use holdfast_sql::{
    Command, Dialect, ErrorKind, Reservation, Result, SqlType, Statement, Type, Value,
    command::Write,
    statement::{Assignment, ForcedNulls, Parsed},
};
use std::{net::SocketAddr, sync::Arc};

/// The maximum number of attempts for a single-statement transaction that hits conflicts.
const ATTEMPTS: u32 = 20;
/// The maximum memory of a parsed statement, as a multiple of `columns.query_bytes`, and the least that this can be.
const STATEMENT_FACTOR: u64 = 4;
const MIN_STATEMENT_BYTES: u64 = 64 << 20;

/// The parameter types of a statement, and its result columns, if any.
type Description = (Vec<SqlType>, Option<Header>);
type Parameters = Vec<(Type, Option<Value>)>;

/// A statement with the parameters and data that the client sent for it.
#[derive(Clone)]
pub(crate) struct Request {
    pub command: Arc<Command>,
    /// The assignments to settings that a [`Statement::Control`] makes.
    pub assignments: Vec<Assignment>,
    pub parameters: Parameters,
    /// The rows of a [`Statement::CopyIn`].
    pub input: Option<Arc<Input>>,
    /// The options `FORCE_NULL` and `FORCE_NOT_NULL` of a [`Statement::CopyIn`].
    pub forced_nulls: ForcedNulls,
    /// See [`inline::is_literal_insert`].
    pub is_literal_insert: bool,
}

impl<C: Into<Command>> From<C> for Request {
    fn from(command: C) -> Request {
        Request {
            command: Arc::new(command.into()),
            assignments: Vec::new(),
            parameters: Vec::new(),
            input: None,
            forced_nulls: ForcedNulls::default(),
            is_literal_insert: false,
        }
    }
}

impl Request {
    pub fn statement(&self) -> Option<&Statement> {
        match &*self.command {
            Command::Basic(statement) => Some(statement),
            _ => None,
        }
    }

    /// Returns whether rows are computed as they are sent. The transaction must then end after the last of them.
    pub fn is_streamed(&self) -> bool {
        self.command.has_rows() && !self.command.writes()
    }
}

pub(crate) enum Reply {
    Rows(Box<ResultStream>),
    /// The PostgreSQL command tag, and the number of affected rows.
    Done(&'static str, Option<u64>),
}

struct Transaction {
    draft: Draft,
    temporary: Temporary,
    /// The ids of the temporary tables that end with it.
    short_lived: Vec<u64>,
    /// Whether it was opened by `BEGIN`.
    is_explicit: bool,
    has_failed: bool,
    has_snapshot: bool,
    /// Whether the current statement continues with the snapshot that it has taken.
    holds_snapshot: bool,
    /// Whether a write statement has run, even if it changed nothing.
    has_written: bool,
    /// The transaction's copy of the session settings, including its modes.
    settings: Settings,
    now: i64,
    rows: u64,
    savepoints: Vec<Savepoint>,
    uploads: Uploads,
    memory: Reservation,
}

struct Savepoint {
    name: String,
    draft: Draft,
    temporary: Temporary,
    settings: Settings,
}

/// The uploads that a transaction has started. Any that remain when it ends are abandoned.
struct Uploads(Columns, Vec<u128>);

impl Drop for Uploads {
    fn drop(&mut self) {
        if !self.1.is_empty() {
            let _ = self
                .0
                .background_tasks
                .send(BackgroundTask::Abandon(std::mem::take(&mut self.1)));
        }
    }
}

pub(crate) struct Session {
    pub columns: Columns,
    pub identity: Identity,
    pub dialect: Dialect,
    /// The settings as of the last commit.
    pub settings: Settings,
    pub consistency: Consistency,
    /// The idempotency key of the next transaction.
    pub key: Option<Key>,
    pub activity: Arc<Activity>,
    /// The pending notices for the client.
    pub notices: Vec<String>,
    /// The outcome of the last import.
    pub report: Report,
    /// The outcome of the last commit.
    pub done: Option<Done>,
    /// The client address, if the session must record its commits in the audit log.
    pub audited: Option<SocketAddr>,
    /// The memory of the current request, which includes its parsed statements. Another service's session has none: its
    /// request has a reservation already, for which a second one could wait.
    pub memory: Option<budget::Reservation>,
    /// Whether all writes are rejected, regardless of the settings.
    is_read_only: bool,
    /// The temporary tables as of the last commit.
    temporary: Temporary,
    temporary_memory: Reservation,
    used_values: UsedValues,
    transaction: Option<Transaction>,
}

impl Session {
    pub fn new(columns: &Columns, identity: Identity, dialect: Dialect) -> Session {
        Session {
            columns: columns.clone(),
            activity: columns
                .activities
                .add(&identity, columns.draw() as u64, columns.now()),
            identity,
            dialect,
            settings: Settings::new(dialect),
            consistency: Consistency::Linearizable,
            key: None,
            temporary: Temporary::default(),
            temporary_memory: Reservation::new("temporary tables"),
            used_values: UsedValues::default(),
            notices: Vec::new(),
            report: Report::default(),
            done: None,
            audited: None,
            memory: None,
            is_read_only: false,
            transaction: None,
        }
    }

    /// Returns PostgreSQL's transaction status indicator.
    pub fn status(&self) -> u8 {
        match &self.transaction {
            Some(Transaction {
                is_explicit: true,
                has_failed,
                ..
            }) => {
                if *has_failed {
                    b'E'
                } else {
                    b'T'
                }
            }
            _ => b'I',
        }
    }

    fn transaction(&mut self) -> &mut Transaction {
        self.transaction.get_or_insert_with(|| Transaction {
            draft: Draft::default(),
            temporary: self.temporary.clone(),
            short_lived: Vec::new(),
            is_explicit: false,
            has_failed: false,
            has_snapshot: false,
            holds_snapshot: false,
            has_written: false,
            settings: self.settings.begin(),
            now: self.columns.now(),
            rows: 0,
            savepoints: Vec::new(),
            uploads: Uploads(self.columns.clone(), Vec::new()),
            memory: Reservation::new("buffering the transaction's rows"),
        })
    }

    /// Records a failure. An implicit transaction is rolled back, and an explicit one rejects statements until it is
    /// rolled back.
    pub fn fail(&mut self) {
        self.transaction = self
            .transaction
            .take()
            .filter(|transaction| transaction.is_explicit)
            .map(|transaction| Transaction {
                has_failed: true,
                ..transaction
            });
    }

    /// Publishes the session's state for `pg_stat_activity`.
    pub fn publish(&self, status: &'static str) {
        let mut state = self.activity.state();
        let settings = self.current_settings();
        state.status = status;
        state.client = self.audited;
        settings.get("user").clone_into(&mut state.user);
        settings.get("database").clone_into(&mut state.database);
        settings
            .get("application_name")
            .clone_into(&mut state.application);
    }

    /// Ends the memory reservation of the previous request, and starts an empty one.
    pub fn reset_memory(&mut self) {
        self.memory = Some(budget::Reservation::new(self.columns.host(), "columns"));
    }

    async fn reserve_for(&self, text: &str) -> Result<()> {
        let bytes = holdfast_columnar::statement_memory::statement_bytes(text);
        let max_bytes =
            (self.columns.options.query_bytes as u64 * STATEMENT_FACTOR).max(MIN_STATEMENT_BYTES);
        if bytes > max_bytes {
            return Err(ErrorKind::Limit.because(format!(
                "parsing this statement needs about {} MiB, more than {STATEMENT_FACTOR} times columns.query_bytes: split \
                 it, or load rows with COPY or a file import",
                bytes >> 20
            )));
        }
        let Some(memory) = &self.memory else {
            return Ok(());
        };
        let grown = memory.grow(self.columns.host(), bytes).await;
        grown.map_err(error_of)
    }

    /// Parses statements in a job, so that long input does not block the node's other tasks.
    pub async fn parse_clauses(&self, text: String) -> Result<Vec<Parsed>> {
        self.publish("active");
        self.activity.begin(&text, self.columns.now());
        self.reserve_for(&text).await?;
        let dialect = self.dialect;
        let database = self.settings.get("database").to_owned();
        let limits = JobLimits {
            is_inline: inline::is_literal_insert(&text),
            ..JobLimits::default()
        };
        self.columns
            .job(limits, move |_| {
                holdfast_sql::parse_in(&text, dialect, Some(&database))
            })
            .await
    }

    /// Parses statements for a protocol that does not implement ClickHouse's `FORMAT` and `SETTINGS`.
    pub async fn parse(&self, text: String) -> Result<Vec<Request>> {
        let is_literal_insert = inline::is_literal_insert(&text);
        let request = |parsed: Parsed| {
            if let Some(format) = parsed.format {
                return Err(ErrorKind::Unsupported.because(format!(
                    "FORMAT {format} is supported only on the ClickHouse port; use COPY, or the format parameter of the REST API"
                )));
            }
            for (name, value) in &parsed.settings {
                check_no_effect(name, value)?;
            }
            Ok(Request {
                assignments: parsed.assignments,
                forced_nulls: parsed.forced_nulls,
                is_literal_insert,
                ..parsed.command.into()
            })
        };
        self.parse_clauses(text)
            .await?
            .into_iter()
            .map(request)
            .collect()
    }

    /// Runs a statement as part of the open transaction, or of a new one.
    pub fn execute<'a>(&'a mut self, request: &'a Request) -> BoxFuture<'a, Result<Reply>> {
        Box::pin(async move {
            let reply = self.dispatch(request).await;
            reply.inspect_err(|_| self.fail())
        })
    }

    /// Runs a statement, and commits unless `BEGIN` opened the transaction. A single-statement transaction is retried
    /// on conflict.
    pub fn execute_last<'a>(&'a mut self, request: &'a Request) -> BoxFuture<'a, Result<Reply>> {
        Box::pin(async move {
            let is_standalone = self
                .transaction
                .as_ref()
                .is_none_or(|transaction| !transaction.is_explicit && !transaction.has_written);
            // A conflict rolls back the transaction, but the next attempt needs the settings from earlier statements.
            let settings = self.transaction().settings.clone();
            for attempt in 1.. {
                self.transaction().settings = settings.clone();
                let reply = self.execute(request).await?;
                match self.end().await {
                    Err(error)
                        if error.kind == ErrorKind::Conflict
                            && is_standalone
                            && attempt < ATTEMPTS =>
                    {
                        self.notices.clear();
                        self.columns.back_off(attempt).await;
                    }
                    ended => return ended.map(|()| reply),
                }
            }
            unreachable!("the last attempt returns")
        })
    }

    /// Commits the transaction, unless it was opened by `BEGIN`.
    pub async fn end(&mut self) -> Result<()> {
        match self
            .transaction
            .take_if(|transaction| !transaction.is_explicit)
        {
            Some(transaction) => self.commit(transaction).await,
            None => Ok(()),
        }
    }

    async fn commit(&mut self, mut transaction: Transaction) -> Result<()> {
        // A write that affects no rows must still record its idempotency key, so that a later retry cannot affect any.
        if transaction.draft.is_empty() && (self.key.is_none() || !transaction.has_written) {
            return self.keep(
                transaction.settings,
                transaction.temporary,
                &transaction.short_lived,
            );
        }
        let host = self.columns.host();
        let used = transaction.draft.uploads().to_vec();
        let began = host.now();
        let mut finished = transaction.draft.finish(self.key.clone(), transaction.rows);
        if planted!("concurrent-keys-ignored")
            && transaction.is_explicit
            && let [Step::Insert(name, _)] = &finished.steps[..]
            && let Some(table) = self.columns.snapshot(self.consistency).await?.get(name)
            && let Some((.., next_row)) = &mut finished.seen[0].table
        {
            *next_row = table.version().next_row;
        }
        let changes = self.audited.map(|remote| (remote, finished.summary()));
        let is_definition = |step: &Step| !matches!(step, Step::Insert(..) | Step::Delete(..));
        let definitions = finished
            .steps
            .iter()
            .any(is_definition)
            .then(|| finished.summary());
        let commit = Box::pin(self.columns.commit(finished));
        let done = match &definitions {
            Some(summary) => {
                let log = &self.columns.backend.audit_log;
                log.administer(
                    self.identity.actor,
                    ("columnsDefine", summary),
                    commit,
                    audit_outcome,
                )
                .await
            }
            None => commit.await,
        };
        transaction
            .uploads
            .1
            .retain(|upload| done.is_err() || !used.contains(upload));
        if let Some((remote, changes)) = changes {
            let status = done.as_ref().map_or_else(
                |error| (error.kind != ErrorKind::Unknown).then_some(409),
                |_| Some(200),
            );
            let record = Record {
                time: host.unix_time(),
                request: "",
                actor: self.identity.actor,
                remote,
                operation: "columnsCommit",
                resource: &changes,
                status,
                took: host.now().since(began),
            };
            self.columns.backend.audit_log.record(&record);
        }
        self.done = Some(done?);
        self.keep(
            transaction.settings,
            transaction.temporary,
            &transaction.short_lived,
        )
    }

    /// Keeps the state of a committed transaction.
    fn keep(
        &mut self,
        settings: Settings,
        mut temporary: Temporary,
        short_lived: &[u64],
    ) -> Result<()> {
        let ended = temporary
            .catalog()
            .tables()
            .filter(|(_, table)| short_lived.contains(&table.id));
        for name in Vec::from_iter(ended.map(|(name, _)| name.clone())) {
            // A table stays while a view needs it.
            let _ = temporary.step(Step::Drop(name));
        }
        self.settings = settings.committed();
        self.temporary = temporary;
        self.temporary_memory
            .resize(&self.columns.budget, self.temporary.size())
    }

    /// Checks the caller's scopes and the transaction state, and takes the snapshot for a statement.
    async fn begin(&mut self, statement: &Command) -> Result<()> {
        // An insert of literal rows reveals no table data, so it needs no read scope.
        let reads = match statement {
            Command::Write(write) => !write.is_blind(),
            other => !matches!(other, Command::Basic(Statement::CopyIn(..))),
        };
        let scopes = [(reads, READS), (statement.writes(), WRITES)];
        scopes
            .into_iter()
            .filter(|(is_needed, _)| *is_needed)
            .try_for_each(|(_, scope)| self.identity.check_keys(scope, |_| true))
            .map_err(error_of)?;
        let is_read_only = self.is_read_only;
        let transaction = self.transaction();
        let modes = transaction.settings.modes();
        if transaction.has_failed {
            return Err(control::aborted());
        }
        if (is_read_only || modes.is_read_only) && statement.writes() {
            return Err(read_only_violation());
        }
        // A batch of inserts does not need a linearizable read for each statement.
        let keeps_snapshot = modes.is_repeatable && !planted!("snapshot-per-statement")
            || planted!("snapshot-not-refreshed") && transaction.is_explicit
            || transaction.holds_snapshot
            || !reads
                && matches!(statement, Command::Write(write) if transaction.draft.has_changed(&write.table.within(&transaction.settings.schema())));
        if !(transaction.has_snapshot && keeps_snapshot) {
            let snapshot = self
                .columns
                .snapshot(if statement.writes() {
                    Consistency::Linearizable
                } else {
                    self.consistency
                })
                .await?;
            let transaction = self.transaction();
            transaction.draft.refresh(snapshot);
            // The modes can still be set after `SHOW`.
            transaction.has_snapshot |= !matches!(statement, Command::Basic(Statement::Show(_)));
        }
        Ok(())
    }

    /// Starts a repeatable-read transaction, and returns its snapshot.
    pub async fn begin_snapshot(&mut self) -> Result<holdfast_columnar::Catalog> {
        self.run("BEGIN ISOLATION LEVEL REPEATABLE READ").await?;
        self.run("SELECT 1").await?;
        Ok(self.transaction().draft.catalog().clone())
    }

    /// Returns the settings in effect, including those that the open transaction has changed.
    pub fn current_settings(&self) -> &Settings {
        self.transaction
            .as_ref()
            .map_or(&self.settings, |transaction| &transaction.settings)
    }

    pub fn limits(&self) -> JobLimits {
        JobLimits {
            activity: self.activity.clone(),
            workers: self
                .current_settings()
                .workers()
                .min(self.columns.host().parallelism() - 1),
            deadline: self
                .current_settings()
                .timeout()
                .map(|timeout| self.columns.host().now().saturating_add(timeout)),
            is_inline: false,
        }
    }

    /// Runs `SELECT ... FOR UPDATE`. There are no locks: a transaction rewrites the rows instead, so that it conflicts with
    /// any other that changes them before it ends.
    async fn query_for_update(&mut self, request: &Request, claim: &Write) -> Result<Reply> {
        if !self.transaction().is_explicit || planted!("for-update-ignored") {
            return self.query(request).await;
        }
        let claim = Request {
            parameters: request.parameters.clone(),
            ..claim.clone().into()
        };
        self.begin(&claim.command).await?;
        self.change(Followup::Run(claim)).await?;

        // A later snapshot could have rows that have not been rewritten.
        self.transaction().holds_snapshot = true;
        let reply = self.query(request).await;
        self.transaction().holds_snapshot = false;
        reply
    }

    async fn dispatch(&mut self, request: &Request) -> Result<Reply> {
        match &*request.command {
            Command::Connection(_) => Err(ErrorKind::Unsupported
                .because("cursors and prepared statements need a PostgreSQL connection")),
            Command::Basic(Statement::Control(control)) => {
                self.control(control, &request.assignments).await
            }
            Command::Basic(Statement::Nothing(tag, notice)) => {
                self.notices.extend(notice.map(str::to_owned));
                Ok(Reply::Done(tag, None))
            }
            command if command.writes() => {
                self.begin(command).await?;
                match command {
                    Command::Basic(Statement::Optimize(name)) => self.optimize(name.as_ref()).await,
                    _ => self.change(Followup::Run(request.clone())).await,
                }
            }
            Command::Basic(Statement::Query(select)) if let Some(claim) = select.claim() => {
                self.query_for_update(request, claim).await
            }
            _ => self.query(request).await,
        }
    }
}

/// Returns how the audit table records a commit. A replay has an entry already.
fn audit_outcome(done: &Result<Done>) -> Outcome {
    match done {
        Ok(done) if !done.is_replayed => Outcome::Done,
        Err(error) if error.kind == ErrorKind::Unknown => Outcome::Unknown,
        _ => Outcome::Rejected,
    }
}
