//! Exposes the data of other services as tables in the `holdfast` schema.

#[cfg(any(feature = "invoices", feature = "payouts"))]
mod money;

use holdfast_api::{
    Backend, Consistency, Problem, ProblemKind, Scope, backend::unread, launch::StartContext,
    parse_rfc3339,
};
use holdfast_columns::OwnTable;
use holdfast_crawl::CrawlHandle;
use holdfast_crawl_state::page::{CrawledPage, pages_after};
use holdfast_ledger::{MAX_RESULTS, QueryFilter, Transfer};
use holdfast_ledger_service::LedgerHandle;
use holdfast_links_state::{
    job::{JobId, LinkResult},
    query::{self, Filter, MAX_PAGE},
};
use holdfast_sql::{Field, Type, Value};
use holdfast_tables::{AuditEntry, MAX_RECORDS, Reader, SqlError, audit_entries};
use std::sync::Arc;

/// A column: its name, its type, and the function that extracts its value from a record.
type Column<T> = (&'static str, Type, fn(&T) -> Value);
type Row = Vec<Value>;

fn time(nanoseconds: u64) -> Value {
    Value::Int((nanoseconds / 1000).into())
}

fn number(number: impl Into<i128>) -> Value {
    Value::Int(number.into())
}

const AUDIT: &[Column<AuditEntry>] = &[
    ("id", Type::Int64, |entry| entry.id.into()),
    ("time", Type::TimestampTz, |entry| time(entry.time)),
    ("actor", Type::Text, |entry| entry.actor.as_str().into()),
    ("service", Type::Text, |entry| entry.service.as_str().into()),
    ("operation", Type::Text, |entry| {
        entry.operation.as_str().into()
    }),
    ("resource", Type::Text, |entry| {
        entry.resource.as_str().into()
    }),
    ("outcome", Type::Text, |entry| entry.outcome.as_str().into()),
];

const LINKS: &[Column<LinkResult>] = &[
    ("job", Type::Text, |link| link.job.to_string().into()),
    ("id", Type::Int64, |link| number(link.id)),
    ("source", Type::Text, |link| link.source.clone().into()),
    ("line", Type::Int64, |link| number(link.line)),
    ("text", Type::Text, |link| link.text.as_str().into()),
    ("target", Type::Text, |link| link.target.as_str().into()),
    ("final_url", Type::Text, |link| {
        link.final_url.clone().into()
    }),
    ("status", Type::Int32, |link| link.status.map(number).into()),
    ("verdict", Type::Text, |link| {
        link.verdict.map(|verdict| verdict.name()).into()
    }),
    ("reason", Type::Text, |link| link.reason.as_str().into()),
    ("total_ms", Type::Int64, |link| {
        number(link.timings.total_ms)
    }),
    ("checked_at", Type::TimestampTz, |link| {
        link.checked_at.map(time).into()
    }),
];

const PAGES: &[Column<(String, CrawledPage)>] = &[
    ("job", Type::Text, |(job, _)| job.as_str().into()),
    ("number", Type::Int64, |(_, page)| number(page.number)),
    ("url", Type::Text, |(_, page)| page.url.as_str().into()),
    ("outcome", Type::Text, |(_, page)| {
        page.outcome.name().into()
    }),
    ("status", Type::Int32, |(_, page)| {
        page.status.map(number).into()
    }),
    ("detail", Type::Text, |(_, page)| page.detail.clone().into()),
    ("media_type", Type::Text, |(_, page)| {
        page.media_type.as_str().into()
    }),
    ("bytes", Type::Int64, |(_, page)| number(page.bytes)),
    ("title", Type::Text, |(_, page)| page.title.clone().into()),
    ("depth", Type::Int64, |(_, page)| number(page.depth)),
    ("rank", Type::Float64, |(_, page)| Value::Float(page.rank)),
    ("similar_to", Type::Text, |(_, page)| {
        page.similar_to.clone().into()
    }),
    ("fetched_at", Type::TimestampTz, |(_, page)| {
        date(Some(&page.fetched_at))
    }),
    ("modified_at", Type::TimestampTz, |(_, page)| {
        date(page.modified_at.as_deref())
    }),
    ("visits", Type::Int64, |(_, page)| number(page.visits)),
    ("changes", Type::Int64, |(_, page)| number(page.changes)),
];

fn date(text: Option<&str>) -> Value {
    text.and_then(parse_rfc3339)
        .map(|read| time(read.as_nanos()))
        .into()
}

/// IDs have up to 39 digits, more than any decimal type holds, so they are exposed as text.
const TRANSFERS: &[Column<Transfer>] = &[
    ("timestamp", Type::Int64, |transfer| {
        number(transfer.timestamp)
    }),
    ("time", Type::TimestampTz, |transfer| {
        time(transfer.timestamp)
    }),
    ("id", Type::Text, |transfer| transfer.id.to_string().into()),
    ("debit_account_id", Type::Text, |transfer| {
        transfer.debit_account_id.to_string().into()
    }),
    ("credit_account_id", Type::Text, |transfer| {
        transfer.credit_account_id.to_string().into()
    }),
    ("amount", AMOUNT, |transfer| {
        i128::try_from(transfer.amount)
            .ok()
            .filter(|amount| AMOUNT.holds(*amount))
            .map(Value::Int)
            .into()
    }),
    ("ledger", Type::Int64, |transfer| number(transfer.ledger)),
    ("code", Type::Int32, |transfer| number(transfer.code)),
    ("kind", Type::Text, |transfer| {
        let kinds = [
            (Transfer::PENDING, "pending"),
            (Transfer::POST_PENDING_TRANSFER, "post"),
            (Transfer::VOID_PENDING_TRANSFER, "void"),
        ];
        kinds
            .into_iter()
            .find(|(flag, _)| transfer.flags & flag != 0)
            .map_or("single", |(_, kind)| kind)
            .into()
    }),
    ("pending_id", Type::Text, |transfer| {
        (transfer.pending_id != 0)
            .then(|| transfer.pending_id.to_string())
            .into()
    }),
    ("user_data_128", Type::Text, |transfer| {
        transfer.user_data_128.to_string().into()
    }),
    ("user_data_64", Type::Decimal(20, 0), |transfer| {
        number(transfer.user_data_64)
    }),
    ("user_data_32", Type::Int64, |transfer| {
        number(transfer.user_data_32)
    }),
];
const AMOUNT: Type = Type::Decimal(38, 0);

/// Defines a paginated table. `read` receives the last row of the previous page.
fn table<T: 'static, F>(
    name: &'static str,
    scope: Scope,
    columns: &'static [Column<T>],
    read: impl Fn(Option<Row>) -> F + Send + Sync + 'static,
) -> OwnTable
where
    F: Future<Output = Result<Vec<T>, Problem>> + Send + 'static,
{
    let fields = columns
        .iter()
        .map(|(name, ty, _)| Field::new(*name, *ty))
        .collect();
    let row = move |record: &T| columns.iter().map(|(_, _, value)| value(record)).collect();
    let page = Box::new(move |last| -> holdfast_columns::Page {
        let records = read(last);
        Box::pin(async move { Ok(records.await?.iter().map(row).collect()) })
    });
    OwnTable {
        name,
        scope,
        fields,
        page,
    }
}

async fn of_tables<T: Send + 'static>(
    backend: Arc<Backend>,
    read: impl FnOnce(Reader<'_>) -> Result<T, SqlError> + Send + 'static,
) -> Result<T, Problem> {
    backend.read_tables(Consistency::Linearizable, read).await
}

/// Returns the next results of a job, or else the first results of an older job.
fn links(reader: Reader<'_>, last: Option<Row>) -> Result<Vec<LinkResult>, SqlError> {
    let (mut job, mut after): (Option<JobId>, _) = last.map_or((None, 0), |last| {
        (last[0].text().parse().ok(), last[1].int() as u64)
    });
    loop {
        let results = job
            .map(|job| query::results(reader, job, Filter::All, after, MAX_PAGE))
            .transpose()?
            .flatten()
            .unwrap_or_default();
        job = query::jobs(reader, job, 1)?.first().map(|older| older.id);
        after = 0;
        if !results.is_empty() || job.is_none() {
            return Ok(results);
        }
    }
}

/// Returns the next pages of a crawl job, or else the first pages of an older job.
fn pages(reader: Reader<'_>, last: Option<Row>) -> Result<Vec<(String, CrawledPage)>, SqlError> {
    let mut cursor = last.map(|last| (last[0].text().into_owned(), last[1].int() as u64));
    loop {
        if let Some((job, after)) = &cursor {
            let pages = pages_after(reader, job, *after, MAX_PAGE)?;
            if !pages.is_empty() {
                return Ok(pages.into_iter().map(|page| (job.clone(), page)).collect());
            }
        }
        let Some(older) = holdfast_crawl_state::job::newest(
            reader,
            cursor.as_ref().map(|(job, _)| job.as_str()),
            1,
        )?
        .pop() else {
            return Ok(Vec::new());
        };
        cursor = Some((older.id, 0));
    }
}

async fn crawled(
    crawl: Option<CrawlHandle>,
    last: Option<Row>,
) -> Result<Vec<(String, CrawledPage)>, Problem> {
    let crawl = crawl.ok_or_else(|| {
        Problem::bad_request("the crawler is disabled on this node: set crawl.enabled = true")
    })?;
    crawl
        .read(Consistency::Linearizable, move |reader| pages(reader, last))
        .await
}

async fn transfers(
    backend: Arc<Backend>,
    ledger: Option<LedgerHandle>,
    last: Option<Row>,
) -> Result<Vec<Transfer>, Problem> {
    let ledger = ledger.ok_or_else(|| {
        Problem::bad_request("the ledger is disabled on this node: set ledger.enabled = true")
    })?;
    let filter = QueryFilter {
        timestamp_min: last.map_or(0, |last| last[0].int() as u64 + 1),
        limit: MAX_RESULTS as u32,
        ..QueryFilter::default()
    };
    let found = ledger.read(
        &backend.host,
        Consistency::Linearizable.into(),
        move |books| books.query_transfers(&filter),
    );
    found
        .await
        .map_err(unread)?
        .map_err(|error| Problem::new(ProblemKind::Unavailable, error.0))
}

pub(crate) fn connect(context: &mut StartContext) {
    let tables = tables(context);
    context.setup.resources.insert(tables);
}

pub(super) fn tables(context: &StartContext) -> Vec<OwnTable> {
    let ([of_audit, of_links, of_ledger], ledger) = (
        [(); 3].map(|()| context.backend()),
        context.part::<LedgerHandle>().cloned(),
    );
    let crawl = context.part::<CrawlHandle>().cloned();
    let tables = vec![
        table(
            "crawl_pages",
            holdfast_crawl::api::READS,
            PAGES,
            move |last| crawled(crawl.clone(), last),
        ),
        table("audit", Scope::ADMIN, AUDIT, move |last| {
            of_tables(of_audit.clone(), move |reader| {
                audit_entries(reader, last.map(|last| last[0].int() as i64), MAX_RECORDS)
            })
        }),
        table("link_results", Scope::LINKS_READ, LINKS, move |last| {
            of_tables(of_links.clone(), move |reader| links(reader, last))
        }),
        table(
            "ledger_transfers",
            Scope::new("ledger:read"),
            TRANSFERS,
            move |last| transfers(of_ledger.clone(), ledger.clone(), last),
        ),
    ];
    #[cfg(any(feature = "invoices", feature = "payouts"))]
    let tables = tables.into_iter().chain(money::tables(context)).collect();
    tables
}
