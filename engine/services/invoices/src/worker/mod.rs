//! The worker that runs on the leader: it performs tasks and proposes commands for due work.

mod booking;
mod fees;
pub mod mime;
mod provider;
mod read_back;
mod review;
mod scheduler;
mod smtp;
mod stripe;
mod webhook;

pub use stripe::check_signature;
pub use stripe::signature as stripe_signature;

use crate::{
    InvoicesSection,
    render::{Format, Printer},
};
use booking::{Batcher, LaneLimits};
use holdfast_host::{BoxFuture, Host, TaskHandle};
use holdfast_http::{Addresses, Client, ClientConfig, tls::Roots};
use holdfast_invoices_state::{
    apply::{Invoices, StripeAccount},
    command::Report,
    interlock::Interlock,
    store::{self, TaskRow},
    stripe::account::{AccountCommand, Action},
    types::{Entry, Mail, Status, Webhook, Work},
};
use holdfast_paper::Occasion;
use holdfast_planted::planted;
use holdfast_replica::Consistency;
use holdfast_tables::{
    CallError, Effect, End, Performer, Pool, Reader, SqlError, TableService, TablesHandle,
    rejection::CommandError,
};
use provider::{ChargeAttempt, Provider};
use std::{
    collections::BTreeMap,
    sync::{Arc, atomic::AtomicU64},
    time::Duration,
};

/// The delays between retries in the outbox. After the last one, the task waits in the service's tables.
const QUICK_RETRIES: [Duration; 3] = [
    Duration::from_millis(250),
    Duration::from_secs(1),
    Duration::from_secs(3),
];
/// The timeout for an HTTP request.
const HTTP_TIMEOUT: Duration = Duration::from_secs(20);

/// The ledger interface that this service uses.
pub trait Books: Send + Sync + 'static {
    /// Books an entry, creating accounts as needed. Idempotent for a given id.
    fn book<'a>(&'a self, id: &'a str, entry: &'a Entry) -> BoxFuture<'a, Result<(), NotBooked>>;

    /// Books entries, each under its id, and returns the result of each. The default implementation books them one by
    /// one.
    fn book_all<'a>(
        &'a self,
        entries: &'a [(String, Entry)],
    ) -> BoxFuture<'a, Vec<Result<(), NotBooked>>> {
        Box::pin(async move {
            let mut results = Vec::with_capacity(entries.len());
            for (id, entry) in entries {
                results.push(self.book(id, entry).await);
            }
            results
        })
    }

    /// Returns whether entries were booked under all of the ids. The default implementation reads them one by one.
    fn has_all<'a>(&'a self, ids: &'a [String]) -> BoxFuture<'a, Result<bool, NotBooked>> {
        Box::pin(async move {
            for id in ids {
                if self.postings(id).await?.is_none() {
                    return Ok(false);
                }
            }
            Ok(true)
        })
    }

    /// Reads the postings that were booked under an id, debits as positive amounts. Returns `None` if it was not booked, and no
    /// postings if it was reversed.
    fn postings<'a>(
        &'a self,
        id: &'a str,
    ) -> BoxFuture<'a, Result<Option<BTreeMap<String, i64>>, NotBooked>>;
}

/// The reason the ledger did not confirm an operation. The entry may still have been booked.
#[derive(Clone, Debug)]
pub struct NotBooked(pub String);

/// The service's dependencies on one node, other than the tables.
pub struct Outside {
    /// The configuration.
    pub section: InvoicesSection,
    /// The ledger, if the node has one.
    pub books: Option<Arc<dyn Books>>,
    /// The addresses that webhooks may connect to.
    pub addresses: Addresses,
    /// The trusted root certificates.
    pub roots: Roots,
    /// The loader for invoices to render.
    pub printer: Printer,
    /// The last minute in which an event with an invalid signature was logged.
    pub warned_in: AtomicU64,
}

/// A node's worker. It is active while the node is the leader, and stops when dropped.
pub struct Worker {
    _pool: Pool,
    tasks: Vec<TaskHandle>,
}

impl Worker {
    /// Starts the worker.
    ///
    /// # Errors
    /// The root certificates cannot be used.
    pub fn start(host: &Host, tables: TablesHandle, outside: &Outside) -> Result<Worker, String> {
        let client = |addresses| {
            let user_agent = format!("holdfast/{}", env!("CARGO_PKG_VERSION"));
            let mut config = ClientConfig {
                addresses,
                user_agent,
                ..ClientConfig::default()
            };
            config.timeouts.total = HTTP_TIMEOUT;
            Client::new(host, config, &outside.roots).map_err(|error| error.to_string())
        };
        let batcher = outside
            .books
            .clone()
            .map(|books| Batcher::spawn(host, books));
        let (batcher, batcher_task) = batcher.unzip();
        let context = WorkerContext {
            host: host.clone(),
            tables: tables.clone(),
            batcher,
            lanes: LaneLimits::default(),
            mailer: smtp::Mailer::new(host, &outside.section, &outside.roots)
                .map_err(|error| error.to_string())?,
            provider: stripe::Stripe::new(host, client(Addresses::Any)?, &outside.section)
                .map(|stripe| Box::new(stripe) as _),
            webhooks: client(outside.addresses)?,
            printer: outside.printer.clone(),
            attachment: outside.section.attachment,
        };
        let mut tasks = vec![
            scheduler::spawn(host, &tables, outside),
            crate::upgrader::spawn(host, &tables),
        ];
        tasks.extend(batcher_task);
        for spawn in [fees::spawn, read_back::spawn] {
            let stripe = stripe::Stripe::new(host, client(Addresses::Any)?, &outside.section);
            tasks.extend(stripe.map(|stripe| spawn(host, &tables, stripe)));
        }
        // The ledger review after each leader change would repair nearly every entry that this planted bug loses.
        let has_review = !planted!("silence-is-booked");
        if let Some(books) = outside.books.clone().filter(|_| has_review) {
            tasks.push(review::spawn(host, &tables, books));
        }
        Ok(Worker {
            _pool: Pool::start(
                host,
                tables,
                Arc::new(TaskPerformer(Arc::new(context))),
                booking::pool_settings(),
            ),
            tasks,
        })
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        self.tasks.iter().for_each(TaskHandle::abort);
    }
}

/// Proposes an action on the Stripe account, and returns its rejection, if any.
async fn propose_action(
    host: &Host,
    tables: &TablesHandle,
    action: Action,
) -> Result<Option<CommandError>, CallError> {
    let now = host.unix_time().as_nanos();
    let command = AccountCommand { now, action };
    let proposed = tables.propose::<StripeAccount>(None, &command).await?;
    Ok(proposed.outcome.err())
}

/// The clients and settings used to perform tasks.
struct WorkerContext {
    host: Host,
    tables: TablesHandle,
    batcher: Option<Batcher>,
    lanes: LaneLimits,
    mailer: Option<smtp::Mailer>,
    attachment: Format,
    provider: Option<Box<dyn Provider>>,
    webhooks: Client,
    printer: Printer,
}

struct TaskPerformer(Arc<WorkerContext>);

impl Performer for TaskPerformer {
    fn service(&self) -> &'static str {
        Invoices::SCHEMA.name
    }

    fn perform(&self, effect: Effect) -> BoxFuture<'static, End> {
        let context = self.0.clone();
        Box::pin(async move {
            let _permit = context.lanes.acquire(&effect.lane).await;
            let report = context
                .perform(&effect)
                .await
                .unwrap_or_else(|error| Report::Later(error.to_string()));
            match (report, QUICK_RETRIES.get(effect.attempts as usize)) {
                (Report::Later(reason), Some(&after)) => End::Retry { after, reason },
                (report, _) => {
                    End::Done(store::json(&(context.host.unix_time().as_nanos(), report)).into())
                }
            }
        })
    }
}

impl WorkerContext {
    async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(Reader<'_>) -> Result<T, SqlError> + Send + 'static,
    ) -> Result<T, CallError> {
        self.tables.read(Consistency::Stale, read).await
    }

    async fn perform(&self, effect: &Effect) -> Result<Report, CallError> {
        let row = store::task_of(&effect.payload);
        let now = self.host.unix_time().as_nanos();
        let read = self.read(move |tables| {
            let row = store::task(tables, row)?;
            let pause_reason = match row.task.work {
                Work::Mail(_) | Work::Charge(_) => Interlock::read(tables, now)?.pause_reason,
                Work::Entry(_) | Work::Webhook { .. } => None,
            };
            Ok((row, pause_reason))
        });
        let (
            TaskRow {
                invoice_row_id,
                mut task,
                ..
            },
            pause_reason,
        ) = read.await?;
        if let Some(pause_reason) = pause_reason {
            return Ok(Report::Braked(pause_reason));
        }
        let has_unstable_id = match task.work {
            Work::Mail(_) => planted!("message-id-by-attempt"),
            Work::Webhook { .. } => {
                planted!("hook-id-by-attempt")
            }
            Work::Entry(_) | Work::Charge(_) => false,
        };
        if has_unstable_id {
            task.id = format!("{}_{now}", task.id);
        }
        let report = match &task.work {
            Work::Entry(entry) => self.book(&task.id, entry).await,
            Work::Mail(mail) => self.mail(&task.id, invoice_row_id, mail).await?,
            Work::Webhook { webhook, body } => {
                let id = webhook.clone();
                match self
                    .read(move |tables| store::record::<Webhook>(tables, &id))
                    .await?
                {
                    Some(webhook) => webhook::call(&self.webhooks, &webhook, &task.id, body).await,
                    None => Report::Done,
                }
            }
            Work::Charge(charge) => match (
                &self.provider,
                self.read(move |tables| store::at(tables, invoice_row_id))
                    .await?,
            ) {
                (Some(provider), Some(invoice)) => {
                    let attempt = ChargeAttempt {
                        context: self,
                        provider: &**provider,
                        key: &task.id,
                        invoice_row_id,
                        invoice: &invoice.summary,
                        charge,
                    };
                    attempt.run().await
                }
                _ => {
                    Report::Later("this node's configuration has no invoices.stripe_key".to_owned())
                }
            },
        };
        if let Report::Later(reason) | Report::Failed(reason) = &report
            && !stripe::is_processing(reason)
            && (effect.attempts as usize >= QUICK_RETRIES.len()
                || matches!(report, Report::Failed(_)))
        {
            tracing::warn!(
                task = task.id,
                work = task.work.name(),
                reason,
                "invoice task failed"
            );
        }
        Ok(match (report, task.work) {
            (Report::Later(_), Work::Webhook { .. }) if planted!("hook-not-retried") => {
                Report::Done
            }
            (report, _) => report,
        })
    }

    async fn book(&self, id: &str, entry: &Entry) -> Report {
        let Some(batcher) = &self.batcher else {
            return Report::NoLedger;
        };
        let id = if planted!("entry-id-by-attempt") {
            &format!("{id}:{}", self.host.now().as_nanos())
        } else {
            id
        };
        match batcher.book(id, entry).await {
            Ok(()) => Report::Done,
            Err(_) if planted!("silence-is-booked") => Report::Done,
            Err(NotBooked(reason)) => Report::Later(reason),
        }
    }

    async fn mail(&self, id: &str, invoice_row_id: i64, mail: &Mail) -> Result<Report, CallError> {
        let printer = self.printer.clone();
        let read = self.read(move |tables| {
            let invoice =
                store::at(tables, invoice_row_id)?.ok_or(SqlError::QueryReturnedNoRows)?;
            Ok((
                printer.read(tables, &invoice)?,
                invoice.summary,
                store::seller(tables)?.email,
            ))
        });
        let (mut printable, invoice, from) = read.await?;
        printable.open = Some(invoice.open);
        let occasion = match mail.reminder {
            // The invoice was paid or cancelled while the email was queued.
            Some(_) if invoice.open == 0 => return Ok(Report::Done),
            None if invoice.status == Status::Void => {
                return Ok(Report::Failed("the invoice is void".to_owned()));
            }
            Some(level) => Occasion::Reminder {
                level,
                open: invoice.open,
            },
            None if invoice.open < invoice.payable => Occasion::Copy { open: invoice.open },
            None => Occasion::Issued,
        };
        let (Some(mailer), Some(from)) = (&self.mailer, from) else {
            return Ok(Report::Later(
                "this node's configuration has no invoices.smtp, or the seller no mail address"
                    .to_owned(),
            ));
        };
        let export = printable.attachment(self.attachment);
        let format = export.format;
        let file = match printable.write(export) {
            Ok(file) => file,
            Err(error) => return Ok(Report::Failed(error.to_string())),
        };
        let message = mime::Message {
            id,
            time: self.host.unix_time(),
            sender_name: &printable.document.seller.name,
            sender_address: &from,
            to: &mail.to,
            letter: &holdfast_paper::letter_with(
                &printable.document,
                &printable.document.supplement,
                occasion,
            ),
            attachment: mime::Attachment {
                name: &printable.file_name(format),
                media_type: format.media().0,
                bytes: &file,
            },
        };
        Ok(mailer.send(&from, &mail.to, &message.write()).await)
    }
}
