//! Runs the statements of one client, for all front ends.
//!
//! Every statement belongs to a transaction, which is either opened by `BEGIN` or lasts until the front end
//! [ends](Session::end) it. Each statement sees the latest state of the tables that its transaction has not changed.

mod control;
mod define;
mod rows;
mod settings;

use crate::{
    Columns,
    access::{check_table, visible},
    answer::Answer,
    catalog::{Scene, qualify, user_tables},
    clickhouse::settings::check_no_effect,
    handle::{READS, WRITES, error_of},
    input::{Input, Report},
    job::{Cancellation, Job},
    spool::BackgroundTask,
};
use holdfast_api::{
    Consistency,
    audit::{Audit, Record},
    auth::Identity,
    budget,
};
use holdfast_columnar::{
    Done, Draft, Key, Step, Urge,
    sql::{
        Dialect, Environment, ErrorKind, Field, Planner, Query, Reservation, Result, Statement,
        Table, Type, Value,
        statement::{Assignment, Parsed},
    },
};
use holdfast_host::BoxFuture;
use rows::{Changes, Effect};
pub(crate) use settings::{REPORTED, Settings, is_listed};
use std::{
    net::SocketAddr,
    sync::{Arc, atomic::AtomicBool},
    time::Duration,
};

/// The maximum number of attempts for a single-statement transaction that hits conflicts.
const ATTEMPTS: u32 = 20;
/// The maximum memory of a parsed statement, as a multiple of `columns.query_bytes`, and the least that this can be.
const STATEMENT_FACTOR: u64 = 4;
const MIN_STATEMENT_BYTES: u64 = 64 << 20;
/// The assumed size of the rows that a statement replicates inline.
const INLINE_BYTES: usize = 64 << 10;

/// The parameter types of a statement, and its result columns, if any.
type Description = (Vec<Type>, Option<Vec<Field>>);

/// A statement with the parameters and data that the client sent for it.
#[derive(Clone)]
pub(crate) struct Request {
    pub statement: Arc<Statement>,
    /// The assignments to settings that a [`Statement::Control`] makes.
    pub assignments: Vec<Assignment>,
    pub parameters: Vec<(Type, Option<Value>)>,
    /// The rows of a [`Statement::CopyIn`].
    pub input: Option<Arc<Input>>,
}

impl From<Statement> for Request {
    fn from(statement: Statement) -> Request {
        Request {
            statement: Arc::new(statement),
            assignments: Vec::new(),
            parameters: Vec::new(),
            input: None,
        }
    }
}

pub(crate) enum Reply {
    Rows(Box<Answer>),
    /// The PostgreSQL command tag, and the number of affected rows.
    Done(&'static str, Option<u64>),
}

struct Transaction {
    draft: Draft,
    /// Whether it was opened by `BEGIN`.
    is_explicit: bool,
    has_failed: bool,
    has_snapshot: bool,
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
    /// Set to cancel the running statement.
    pub is_cancelled: Arc<AtomicBool>,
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
    transaction: Option<Transaction>,
}

impl Session {
    pub fn new(columns: &Columns, identity: Identity, dialect: Dialect) -> Session {
        Session {
            columns: columns.clone(),
            identity,
            dialect,
            settings: Settings::new(dialect),
            consistency: Consistency::Linearizable,
            key: None,
            is_cancelled: Arc::default(),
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
            is_explicit: false,
            has_failed: false,
            has_snapshot: false,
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

    /// Ends the memory reservation of the previous request, and starts an empty one.
    pub fn reset_memory(&mut self) {
        self.memory = Some(budget::Reservation::new(self.columns.host(), "columns"));
    }

    async fn reserve_for(&self, text: &str) -> Result<()> {
        let bytes = holdfast_columnar::statement_bytes(text);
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
        self.reserve_for(&text).await?;
        let dialect = self.dialect;
        let database = self.settings.get("database").to_owned();
        self.columns
            .job(Cancellation::default(), move |_| {
                holdfast_columnar::sql::parse_in(&text, dialect, Some(&database))
            })
            .await
    }

    /// Parses statements for a protocol that does not implement ClickHouse's `FORMAT` and `SETTINGS`.
    pub async fn parse(&self, text: String) -> Result<Vec<Request>> {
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
                ..parsed.statement.into()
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
            let reply = self.carry_out(request).await;
            reply.inspect_err(|_| self.fail())
        })
    }

    /// Runs a statement, and commits unless `BEGIN` opened the transaction. A single-statement transaction is retried
    /// on conflict.
    pub fn execute_last<'a>(&'a mut self, request: &'a Request) -> BoxFuture<'a, Result<Reply>> {
        Box::pin(async move {
            let is_alone = self
                .transaction
                .as_ref()
                .is_none_or(|transaction| !transaction.is_explicit && transaction.draft.is_empty());
            // A conflict rolls back the transaction, but the next attempt needs the settings from earlier statements.
            let settings = self.transaction().settings.clone();
            for attempt in 1.. {
                self.transaction().settings = settings.clone();
                let reply = self.execute(request).await?;
                match self.end().await {
                    Err(error)
                        if error.kind == ErrorKind::Conflict && is_alone && attempt < ATTEMPTS =>
                    {
                        self.notices.clear();
                        self.columns
                            .host()
                            .sleep(Duration::from_micros(
                                self.columns.draw() as u64 % (1000 << attempt.min(8)),
                            ))
                            .await;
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
            self.settings = transaction.settings.committed();
            return Ok(());
        }
        let (host, used) = (self.columns.host(), transaction.draft.uploads().to_vec());
        let began = host.now();
        let finished = transaction.draft.finish(self.key.clone(), transaction.rows);
        let changes = self.audited.map(|remote| (remote, finished.summary()));
        let done = self.columns.commit(finished).await;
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
        self.settings = transaction.settings.committed();
        Ok(())
    }

    /// Checks the caller's scopes and the transaction state, and takes the snapshot for a statement.
    async fn begin(&mut self, statement: &Statement) -> Result<()> {
        // An insert of literal rows reveals no table data, so it needs no read scope.
        let reads = !matches!(statement, Statement::CopyIn(..))
            && !matches!(statement, Statement::Insert(_, rows) if rows.is_plain_values());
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
            return Err(ErrorKind::Denied.because("this transaction or request is read-only"));
        }
        // A batch of inserts does not need a linearizable read for each statement.
        let keeps_snapshot = modes.is_repeatable
            || !reads
                && matches!(statement, Statement::Insert(target, _) if transaction.draft.has_changed(&target.table.within(&transaction.settings.schema())));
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
            transaction.has_snapshot |= !matches!(statement, Statement::Show(_));
        }
        Ok(())
    }

    /// Returns the settings in effect, including those that the open transaction has changed.
    pub fn current_settings(&self) -> &Settings {
        self.transaction
            .as_ref()
            .map_or(&self.settings, |transaction| &transaction.settings)
    }

    fn cancellation(&self) -> Cancellation {
        Cancellation {
            is_cancelled: self.is_cancelled.clone(),
            deadline: self
                .current_settings()
                .timeout()
                .map(|timeout| self.columns.host().now().saturating_add(timeout)),
        }
    }

    /// Runs `work` with the tables visible to the statement. If it references another service's table, loads that table
    /// and runs it again.
    async fn in_scene<T: Send + 'static>(
        &mut self,
        request: &Request,
        work: fn(&Job<'_, '_>, &Scene, &Request) -> Result<T>,
    ) -> Result<(T, Arc<Reservation>)> {
        let (now, catalog) = (
            self.transaction().now,
            self.transaction().draft.catalog().clone(),
        );
        let (dialect, seed, parameters) = (
            self.dialect,
            self.columns.draw() as u64,
            request.parameters.clone(),
        );
        let settings = &self.transaction().settings;
        let search_path = settings.search_path();
        let environment = Environment {
            dialect,
            now,
            seed,
            schema: settings.schema(),
            settings: settings.all(),
            parameters,
        };
        let (mut scene, mut memory, cancellation) = (
            Scene::new(
                &self.columns,
                &self.identity,
                catalog,
                environment,
                search_path,
            ),
            Reservation::new("loading data from another service"),
            self.cancellation(),
        );
        loop {
            let request = request.clone();
            let done;
            (done, scene) = self
                .columns
                .job(cancellation.clone(), move |job| {
                    Ok((work(job, &scene, &request), scene))
                })
                .await?;
            match scene.take_wanted() {
                Some(wanted) if done.is_err() => scene.load(wanted, &mut memory).await?,
                _ => return Ok((done?, Arc::new(memory))),
            }
        }
    }

    /// Plans a statement without running it.
    pub fn describe<'a>(&'a mut self, request: &'a Request) -> BoxFuture<'a, Result<Description>> {
        Box::pin(async move {
            if matches!(
                *request.statement,
                Statement::Control(_) | Statement::Nothing(..)
            ) {
                return Ok((request.parameters.iter().map(|(ty, _)| *ty).collect(), None));
            }
            self.begin(&request.statement).await?;
            let described = self.in_scene(request, |_, scene, request| {
                let mut planner = Planner::new(scene, &scene.environment);
                let fields = match &*request.statement {
                    Statement::Insert(target, rows) => planner
                        .insertion(rows, &rows::Filler::new(scene, target)?.targets())
                        .map(|_| None)?,
                    Statement::Change(change) => planner
                        .change(
                            change,
                            &rows::Filler::of_all(scene, &change.table)?.targets(),
                        )
                        .map(|_| None)?,
                    Statement::Create(create) => create
                        .query
                        .iter()
                        .try_for_each(|query| planner.query(query).map(drop))
                        .map(|()| None)?,
                    statement
                        if statement.writes() || matches!(statement, Statement::CopyOut(..)) =>
                    {
                        None
                    }
                    statement => Some(query_of(statement, scene, &mut planner)?.fields),
                };
                Ok((planner.parameters().to_vec(), fields))
            });
            Ok(described.await?.0)
        })
    }

    /// Returns the columns that a client sends for `COPY`.
    pub async fn copied_fields(&mut self, request: &Request) -> Result<Vec<Field>> {
        self.begin(&request.statement).await?;
        let fields = self.in_scene(request, |_, scene, request| match &*request.statement {
            Statement::CopyIn(target, _) => Ok(rows::Filler::new(scene, target)?.fields()),
            _ => Ok(Vec::new()),
        });
        Ok(fields.await?.0)
    }

    async fn carry_out(&mut self, request: &Request) -> Result<Reply> {
        match &*request.statement {
            Statement::Control(control) => {
                return self.control(control, &request.assignments).await;
            }
            Statement::Nothing(tag, notice) => {
                self.notices.extend(notice.map(str::to_owned));
                return Ok(Reply::Done(tag, None));
            }
            statement => self.begin(statement).await?,
        }
        match &*request.statement {
            Statement::Optimize(name) => self.optimize(name.as_ref()).await,
            statement if statement.writes() => self.change(request).await,
            _ => {
                let ((fields, cursor), memory) = self
                    .in_scene(request, |job, scene, request| {
                        let query = match &*request.statement {
                            Statement::Analyze(select) => analyzed(
                                job,
                                Planner::new(scene, &scene.environment).query(select)?,
                            )?,
                            statement => query_of(
                                statement,
                                scene,
                                &mut Planner::new(scene, &scene.environment),
                            )?,
                        };
                        Ok((query.fields.clone(), query.run()))
                    })
                    .await?;
                Ok(Reply::Rows(Box::new(Answer::new(
                    &self.columns,
                    self.cancellation(),
                    fields,
                    cursor,
                    memory,
                ))))
            }
        }
    }

    async fn optimize(&mut self, name: Option<&holdfast_columnar::sql::Name>) -> Result<Reply> {
        let identity = self.identity.clone();
        let transaction = self.transaction();
        let search_path = transaction.settings.search_path();
        let catalog = visible(&identity, transaction.draft.catalog().clone());
        let found = match name {
            Some(name) => vec![catalog.find(&qualify(&catalog, &search_path, name))?],
            None => user_tables(&catalog).collect(),
        };
        let id = |(name, table): (_, &holdfast_columnar::Table)| {
            check_table(&identity, WRITES, name).map(|()| table.id)
        };
        let tables: Vec<u64> = found.into_iter().map(id).collect::<Result<_>>()?;
        drop(catalog);
        // Drop the snapshot, which would keep the old files on disk.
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

    /// Checks a statement's effects against the client's scope and the disk budget. Files are checked as they are uploaded.
    async fn admit(&self, effects: &[Effect]) -> Result<()> {
        let mut adds_data = false;
        for effect in effects {
            let names = match effect {
                Effect::Step(step) => step.names(),
                Effect::Files(table, ..) => vec![table],
            };
            names
                .into_iter()
                .try_for_each(|name| check_table(&self.identity, WRITES, name))?;
            adds_data |= matches!(effect, Effect::Step(Step::Create(..) | Step::Insert(..)));
        }
        if adds_data {
            self.columns.admit_write(INLINE_BYTES).await?;
        }
        Ok(())
    }

    async fn change(&mut self, request: &Request) -> Result<Reply> {
        let key = self.key.clone();
        if let Some(done) = key
            .map(|key| self.transaction().draft.catalog().replay(&key))
            .transpose()?
            .flatten()
        {
            self.done = Some(done);
            return Ok(Reply::Done("REPLAYED", Some(done.rows)));
        }
        let (
            Changes {
                tag,
                rows,
                effects,
                notices,
                report,
            },
            _,
        ) = self.in_scene(request, rows::changes).await?;
        self.admit(&effects).await?;
        let columns = self.columns.clone();
        let transaction = self.transaction();
        for effect in effects {
            match effect {
                Effect::Step(step) => transaction.draft.step(step)?,
                Effect::Files(table, spool, ends) => {
                    let upload = columns.draw();
                    transaction.uploads.1.push(upload);
                    transaction.draft.insert_files(
                        &table,
                        upload,
                        columns.upload(upload, spool, &ends).await?,
                    )?;
                }
            }
        }
        (transaction.rows, transaction.has_written) = (transaction.rows + rows.unwrap_or(0), true);
        transaction
            .memory
            .resize(&columns.budget, transaction.draft.size())?;
        self.notices.extend(notices);
        self.report = report;
        Ok(Reply::Done(tag, rows))
    }
}

fn lines(name: &str, lines: Vec<String>) -> Query {
    Query::of(Table::of(
        "",
        vec![Field::new(name, Type::Text)],
        &lines
            .into_iter()
            .map(|line| vec![line.into()])
            .collect::<Vec<_>>(),
    ))
}

/// Plans the query for a statement that returns rows.
fn query_of<'a>(
    statement: &'a Statement,
    scene: &Scene,
    planner: &mut Planner<'a>,
) -> Result<Query> {
    match statement {
        Statement::Query(select) | Statement::CopyOut(select, _) => planner.query(select),
        Statement::Explain(select) | Statement::Analyze(select) => {
            Ok(lines("QUERY PLAN", planner.query(select)?.explain()))
        }
        other => scene.show(other).map(Query::of),
    }
}

/// Runs a query, and returns its plan with scan statistics.
fn analyzed(job: &Job<'_, '_>, query: Query) -> Result<Query> {
    let (mut plan, began, mut cursor, mut rows) =
        (query.explain(), job.columns.host().now(), query.run(), 0);
    while let Some(batch) = job.next(&mut cursor)? {
        rows += batch.rows;
    }
    let (scanned, took) = (job.scanned.get(), job.columns.host().now().since(began));
    plan.push(format!(
        "Row groups: {} read with {} rows, {} skipped by zone maps",
        scanned.pieces, scanned.rows, scanned.skipped
    ));
    plan.push(format!(
        "Result: {rows} rows in {:.1} ms",
        took.as_secs_f64() * 1e3
    ));
    Ok(lines("QUERY PLAN", plan))
}
