//! Streams reports of a job's results page by page, at the rate at which the client reads them.

use super::{filter, job_id, no_job};
use crate::{
    ReportStream, query,
    report::{Format, ReportOptions},
};
use bytes::Bytes;
use holdfast_api::{
    BrokenOff, Problem, ProblemKind, Query, ReplyBody, call::consistency, table::Call,
};
use holdfast_host::Host;
use holdfast_planted::planted;
use holdfast_tables::Reader;
use http::{HeaderMap, HeaderValue, Response, header};
use std::time::Duration;
use tokio::sync::mpsc;

/// The maximum number of chunks buffered for a slow client. Reading pauses while the buffer is full.
const MAX_BUFFERED_CHUNKS: usize = 4;
/// The maximum chunk size, in bytes.
const CHUNK_BYTES: usize = 64 << 10;

/// Writes a report.
pub(super) async fn links_report(call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    let id = job_id(&call)?;
    let mut query = Query::parse(call.head.uri.query())?;
    let consistency = consistency(&mut query)?;
    let mut filter = filter(&mut query)?;
    if planted!("report-counts-only-broken") {
        filter = query::Filter::Broken;
    }
    let format = query.text("format")?;
    query.finish()?;
    let format = match format {
        Some(name) => name
            .parse()
            .map_err(|error| Problem::bad_request(format!("query parameter `format`: {error}")))?,
        None => accepted(&call.head.headers)?,
    };
    // A report stream costs as much as an event stream, so they share a limit.
    let slot = call.backend.listeners.admit()?;
    // The other formats write their totals at the end.
    let wants_totals = format == Format::Junit;
    let wants_comparison = matches!(format, Format::Json | Format::Html | Format::Text);
    let read = move |reader: Reader<'_>| {
        let Some(job) = query::find_job(reader, id)? else {
            return Ok(None);
        };
        let totals = if wants_totals {
            Some(ReportStream::totals(reader, id)?)
        } else {
            None
        };
        let comparison = if wants_comparison {
            query::comparison(reader, id)?
        } else {
            None
        };
        Ok(Some((job, totals, comparison)))
    };
    let found = call.backend.read_tables(consistency, read).await?;
    let (job, totals, comparison) = found.ok_or_else(|| no_job(id))?;
    let options = ReportOptions {
        totals,
        comparison,
        ..ReportOptions::default()
    };
    let name = format.file_name(&job);
    let report = ReportStream::begin(
        &call.backend.host,
        call.backend.tables.clone(),
        job,
        filter,
        format,
        &options,
    );
    let (chunks, body) = mpsc::channel(MAX_BUFFERED_CHUNKS);
    let host = call.backend.host.clone();
    let timeout = call.backend.limits.write_timeout;
    call.backend.host.spawn("links-report", async move {
        let _slot = slot;
        write(&host, report, &chunks, timeout).await;
    });
    let mut response = Response::new(ReplyBody::Fallible(body));
    let headers = response.headers_mut();
    let disposition = format!("attachment; filename=\"{name}\"");
    let disposition = HeaderValue::from_str(&disposition).expect("file names are plain");
    headers.insert(header::CONTENT_DISPOSITION, disposition);
    let media_type = HeaderValue::from_static(format.media_type());
    headers.insert(header::CONTENT_TYPE, media_type);
    headers.insert(header::VARY, HeaderValue::from_static("accept"));
    // The report contains untrusted text from the checked site, so disable MIME sniffing.
    let nosniff = HeaderValue::from_static("nosniff");
    headers.insert(header::X_CONTENT_TYPE_OPTIONS, nosniff);
    Ok(response)
}

/// Negotiates the format from the `Accept` header.
fn accepted(headers: &HeaderMap) -> Result<Format, Problem> {
    let values = headers.get_all(header::ACCEPT).iter();
    let texts: Vec<&str> = values.filter_map(|value| value.to_str().ok()).collect();
    Format::for_accept(&texts.join(",")).ok_or_else(|| {
        let known = Format::ALL.map(Format::media_type).join(", ");
        let detail = format!("reports are available as {known}");
        Problem::new(ProblemKind::NotAcceptable, detail)
    })
}

/// Streams a report until it ends or the client reads nothing for `timeout`.
async fn write(
    host: &Host,
    mut report: ReportStream,
    chunks: &mpsc::Sender<Result<Bytes, BrokenOff>>,
    timeout: Duration,
) {
    loop {
        let mut text = match report.next().await {
            Ok(Some(text)) => Bytes::from(text),
            Ok(None) => return,
            Err(error) => {
                tracing::debug!(%error, "report stream aborted");
                // Abort the body, so that the client does not mistake a partial report for a complete one.
                let _ = host.timeout(timeout, chunks.send(Err(BrokenOff))).await;
                return;
            }
        };
        while !text.is_empty() {
            let chunk = text.split_to(text.len().min(CHUNK_BYTES));
            let sent = host.timeout(timeout, chunks.send(Ok(chunk))).await;
            if !matches!(sent, Ok(Ok(()))) {
                // The client has disconnected or stalled.
                return;
            }
        }
    }
}
