//! Streams a query result to a client. Rows are computed only as fast as the client reads them.

use crate::{Columns, job::Cancellation, output::Encode};
use bytes::Bytes;
use holdfast_api::{BrokenOff, ReplyBody};
use holdfast_columnar::sql::{Batch, Cursor, ErrorKind, Field, Reservation, Result};
use std::sync::Arc;
use tokio::sync::mpsc;

/// The size of an encoded chunk. An error in the first chunk can still be reported in the HTTP status.
const PIECE_BYTES: usize = 1 << 20;

pub(crate) struct Answer {
    pub fields: Vec<Field>,
    /// The number of rows that were encoded.
    pub rows: u64,
    columns: Columns,
    cancellation: Cancellation,
    /// `None` after the last row or an error.
    running: Option<Running>,
    /// The memory reserved for the tables of other services that the query reads.
    _memory: Arc<Reservation>,
}

struct Running {
    cursor: Cursor,
    /// Rows that have been computed but not yet encoded.
    left: Option<Batch>,
    encoder: Option<Box<dyn Encode>>,
}

impl Answer {
    pub fn new(
        columns: &Columns,
        cancellation: Cancellation,
        fields: Vec<Field>,
        cursor: Cursor,
        memory: Arc<Reservation>,
    ) -> Answer {
        Answer {
            fields,
            rows: 0,
            columns: columns.clone(),
            cancellation,
            running: Some(Running {
                cursor,
                left: None,
                encoder: None,
            }),
            _memory: memory,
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

    /// Computes and encodes the next chunk, with up to `most` rows.
    pub async fn piece(&mut self, most: usize) -> Result<Vec<u8>> {
        let Some(mut running) = self.running.take() else {
            return Ok(Vec::new());
        };
        let (bytes, rows, running) = self
            .columns
            .job(self.cancellation.clone(), move |job| {
                let (mut bytes, mut rows) = (Vec::new(), 0);
                let encoder = running.encoder.as_mut().ok_or_else(|| {
                    ErrorKind::Internal.because("the result has no output format")
                })?;
                while bytes.len() < PIECE_BYTES && rows < most {
                    let Some(batch) = running
                        .left
                        .take()
                        .map_or_else(|| job.next(&mut running.cursor), |left| Ok(Some(left)))?
                    else {
                        encoder.end(&mut bytes)?;
                        return Ok((bytes, rows, None));
                    };
                    // Long rows are encoded a few at a time.
                    let now = batch.slice(
                        0,
                        (most - rows).min(batch.rows * PIECE_BYTES / batch.size().max(1) + 1),
                    );
                    running.left =
                        (now.rows < batch.rows).then(|| batch.slice(now.rows, usize::MAX));
                    encoder.rows(&now, &mut bytes)?;
                    rows += now.rows;
                }
                Ok((bytes, rows, Some(running)))
            })
            .await?;
        (self.rows, self.running) = (self.rows + rows as u64, running);
        Ok(bytes)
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
        let work = move |job: &crate::job::Job<'_, '_>| {
            let mut memory = Reservation::new("an analysis");
            while let Some(batch) = job.next(&mut running.cursor)? {
                memory.resize(&job.columns.budget, take(&mut state, &batch)?)?;
            }
            Ok(state)
        };
        self.columns.job(self.cancellation, work).await
    }

    /// Streams the result as a response body. An error after the first chunk aborts the connection, so that the client
    /// cannot mistake a partial result for a complete one.
    pub async fn into_body(mut self, encoder: Box<dyn Encode>) -> Result<ReplyBody> {
        self.encode_with(encoder);
        let first = self.piece(usize::MAX).await?;
        if self.is_over() {
            return Ok(ReplyBody::full(first));
        }
        let (sender, pieces) = mpsc::channel(1);
        self.columns
            .host()
            .clone()
            .spawn("columns-answer", async move {
                let mut piece = Ok(first);
                loop {
                    let is_last = piece.is_err() || self.is_over();
                    let sent = piece.map(Bytes::from).map_err(|error| {
                        tracing::warn!(%error, "query failed after the response had started");
                        BrokenOff
                    });
                    if sender.send(sent).await.is_err() || is_last {
                        return;
                    }
                    piece =
                        match holdfast_host::race::first(self.piece(usize::MAX), sender.closed())
                            .await
                        {
                            holdfast_host::race::First::One(piece) => piece,
                            holdfast_host::race::First::Other(()) => return,
                        };
                }
            });
        Ok(ReplyBody::Fallible(pieces))
    }
}
