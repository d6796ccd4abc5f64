//! Streams a query result to a client. Rows are computed only as fast as the client reads them.

use crate::{
    Columns,
    error::error_of,
    job::{Job, JobLimits},
    output::encode::Encode,
};
use bytes::Bytes;
use holdfast_api::{BrokenOff, ReplyBody, budget};
use holdfast_sql::{Batch, Cursor, ErrorKind, Field, Query, Reservation, Result, SqlType, Table};
use std::sync::Arc;
use tokio::sync::mpsc;

/// The size of an encoded chunk. An error in the first chunk can still be reported in the HTTP status.
const CHUNK_BYTES: usize = 1 << 20;
/// The number of chunks that exist at once for a slow client: one each in the connection, in the channel and in the encoder.
const BUFFERED_CHUNKS: usize = 3;
/// The share of the request memory that streamed results use. It is separate from that of the statements that start them.
const STREAM_SHARE: &str = "columns-results";

/// The names and the refined types of a result's columns.
pub(crate) type Header = (Vec<Field>, Vec<SqlType>);

/// A result that has been computed completely, because its statement has other effects too.
pub(crate) struct Returned {
    header: Header,
    batches: Vec<Batch>,
    memory: Reservation,
}

impl Returned {
    pub fn new(header: Header) -> Returned {
        Returned {
            header,
            batches: Vec::new(),
            memory: Reservation::new("holding the returned rows"),
        }
    }

    pub fn of(job: &Job<'_, '_>, query: Query) -> Result<Returned> {
        let mut returned = Returned::new((query.fields.clone(), query.types.clone()));
        let mut cursor = query.run();
        while let Some(batch) = job.next(&mut cursor)? {
            returned.push(job, batch)?;
        }
        Ok(returned)
    }

    pub fn push(&mut self, job: &Job<'_, '_>, batch: Batch) -> Result<()> {
        self.memory.grow(&job.columns.budget, batch.size())?;
        self.batches.extend((batch.rows > 0).then_some(batch));
        Ok(())
    }

    pub fn first_row(&self) -> Vec<holdfast_sql::Value> {
        self.batches
            .first()
            .map_or(Vec::new(), |batch| batch.row(0))
    }
}

pub(crate) struct ResultStream {
    pub fields: Vec<Field>,
    pub types: Vec<SqlType>,
    /// The PostgreSQL command tag.
    pub tag: &'static str,
    /// The number of rows that were encoded.
    pub rows: u64,
    columns: Columns,
    pub limits: JobLimits,
    /// `None` after the last row or an error.
    running: Option<Running>,
    /// The memory reserved for the in-memory tables that the query reads.
    _memory: Arc<Reservation>,
    /// The request memory for a result of more than one chunk.
    buffers: budget::Reservation,
    /// Whether a lack of request memory may fail the statement: it has had no effect, and no large chunk has been sent.
    may_reject: bool,
}

struct Running {
    cursor: Cursor,
    /// Rows that have been computed but not yet encoded.
    left: Option<Batch>,
    /// The size of the largest batch so far, which stays in memory while a chunk is sent.
    batch_bytes: usize,
    encoder: Option<Box<dyn Encode>>,
}

impl Running {
    /// Returns at most `max_rows` rows. Long rows are returned a few at a time.
    fn next(&mut self, job: &Job<'_, '_>, max_rows: usize) -> Result<Option<Batch>> {
        let Some(batch) = self
            .left
            .take()
            .map_or_else(|| job.next(&mut self.cursor), |left| Ok(Some(left)))?
        else {
            return Ok(None);
        };
        self.batch_bytes = self.batch_bytes.max(batch.size());
        let now = batch.slice(
            0,
            max_rows.min(batch.rows * CHUNK_BYTES / batch.size().max(1) + 1),
        );
        self.left = (now.rows < batch.rows).then(|| batch.slice(now.rows, usize::MAX));
        Ok(Some(now))
    }
}

impl ResultStream {
    pub fn new(
        columns: &Columns,
        limits: JobLimits,
        query: Query,
        memory: Reservation,
    ) -> ResultStream {
        let fields = query.fields.clone();
        let types = query.types.clone();
        let running = Some(Running {
            cursor: query.run(),
            left: None,
            batch_bytes: 0,
            encoder: None,
        });
        ResultStream {
            fields,
            types,
            tag: "SELECT",
            rows: 0,
            columns: columns.clone(),
            limits,
            running,
            _memory: Arc::new(memory),
            buffers: budget::Reservation::new(columns.host(), STREAM_SHARE),
            may_reject: true,
        }
    }

    pub fn of_rows(
        columns: &Columns,
        limits: JobLimits,
        returned: Returned,
        tag: &'static str,
    ) -> ResultStream {
        let (fields, types) = returned.header;
        let subtypes = types.iter().map(|ty| ty.subtype).collect();
        let table = Table::in_memory("", fields, returned.batches);
        let query = Query::of(table.with_subtypes(subtypes));
        ResultStream {
            types,
            tag,
            may_reject: false,
            ..ResultStream::new(columns, limits, query, returned.memory)
        }
    }

    /// Computes the next `count` rows. They are dropped unless `keeps` is set.
    pub async fn take(&mut self, count: usize, keeps: bool) -> Result<(Returned, usize)> {
        let mut returned = Returned::new((self.fields.clone(), self.types.clone()));
        let running = self.running.take();
        let Some(mut running) = running else {
            return Ok((returned, 0));
        };
        let work = move |job: &Job<'_, '_>| {
            let mut rows = 0;
            while rows < count {
                let Some(batch) = running.next(job, count - rows)? else {
                    return Ok((returned, rows, None));
                };
                rows += batch.rows;
                if keeps {
                    returned.push(job, batch)?;
                }
            }
            Ok((returned, rows, Some(running)))
        };
        let (returned, rows, running) = self.columns.job(self.limits.clone(), work).await?;
        self.running = running;
        Ok((returned, rows))
    }

    /// Moves the remaining rows to a new result.
    pub fn rest(&mut self, tag: &'static str) -> ResultStream {
        ResultStream {
            fields: self.fields.clone(),
            types: self.types.clone(),
            tag,
            rows: 0,
            columns: self.columns.clone(),
            limits: self.limits.clone(),
            running: self.running.take(),
            _memory: self._memory.clone(),
            buffers: self.buffers.clone(),
            may_reject: self.may_reject,
        }
    }

    /// Sets the output format. Must be called before the first chunk.
    pub fn encode_with(&mut self, encoder: Box<dyn Encode>) {
        self.running
            .iter_mut()
            .zip([encoder])
            .for_each(|(running, encoder)| running.encoder = Some(encoder));
    }

    pub fn is_over(&self) -> bool {
        self.running.is_none()
    }

    /// Computes and encodes the next chunk, with up to `max_rows` rows.
    pub async fn next_chunk(&mut self, max_rows: usize) -> Result<Vec<u8>> {
        let Some(mut running) = self.running.take() else {
            return Ok(Vec::new());
        };
        let (bytes, rows, running) = self
            .columns
            .job(self.limits.clone(), move |job| {
                let mut bytes = Vec::new();
                let mut rows = 0;
                let mut encoder = running.encoder.take().ok_or_else(|| {
                    ErrorKind::Internal.because("the result has no output format")
                })?;
                while bytes.len() < CHUNK_BYTES && rows < max_rows {
                    let Some(batch) = running.next(job, max_rows - rows)? else {
                        encoder.end(&mut bytes)?;
                        return Ok((bytes, rows, None));
                    };
                    encoder.rows(&batch, &mut bytes)?;
                    rows += batch.rows;
                }
                running.encoder = Some(encoder);
                Ok((bytes, rows, Some(running)))
            })
            .await?;
        if let Some(running) = running.as_ref().filter(|_| bytes.len() >= CHUNK_BYTES) {
            self.reserve_buffers(BUFFERED_CHUNKS * bytes.len() + running.batch_bytes)?;
        }
        self.rows += rows as u64;
        self.running = running;
        Ok(bytes)
    }

    /// Counts what a stream holds while it waits for its client. It cannot wait for memory, because it already holds it.
    fn reserve_buffers(&mut self, bytes: usize) -> Result<()> {
        if std::mem::take(&mut self.may_reject) {
            return self.buffers.admit_stream(bytes as u64).map_err(error_of);
        }
        self.buffers.force(bytes as u64);
        Ok(())
    }

    /// Passes each batch to `take`, which returns the current memory use of the state.
    pub async fn fold<S: Send + 'static>(
        self,
        mut state: S,
        take: fn(&mut S, &Batch) -> Result<usize>,
    ) -> Result<S> {
        let Some(mut running) = self.running else {
            return Ok(state);
        };
        let work = move |job: &Job<'_, '_>| {
            let mut memory = Reservation::new("an analysis");
            while let Some(batch) = job.next(&mut running.cursor)? {
                memory.resize(&job.columns.budget, take(&mut state, &batch)?)?;
            }
            Ok(state)
        };
        self.columns.job(self.limits, work).await
    }

    /// Streams the result as a response body. An error after the first chunk aborts the connection, so that the client
    /// cannot mistake a partial result for a complete one.
    pub async fn into_body(mut self, encoder: Box<dyn Encode>) -> Result<ReplyBody> {
        self.encode_with(encoder);
        let first = self.next_chunk(usize::MAX).await?;
        if self.is_over() {
            return Ok(ReplyBody::full(first));
        }
        let (sender, chunks) = mpsc::channel(1);
        self.columns
            .host()
            .clone()
            .spawn("columns-answer", async move {
                let mut chunk = Ok(first);
                loop {
                    let is_last = chunk.is_err() || self.is_over();
                    let sent = chunk
                        .map(|bytes| self.buffers.clone().attach(Bytes::from(bytes)))
                        .map_err(|error| {
                            tracing::warn!(%error, "query failed after the response had started");
                            BrokenOff
                        });
                    if sender.send(sent).await.is_err() || is_last {
                        return;
                    }
                    chunk = match holdfast_host::race::first(
                        self.next_chunk(usize::MAX),
                        sender.closed(),
                    )
                    .await
                    {
                        holdfast_host::race::First::One(chunk) => chunk,
                        holdfast_host::race::First::Other(()) => return,
                    };
                }
            });
        Ok(ReplyBody::Fallible(chunks))
    }
}
