//! Delivers events to webhooks at least once, and in order per payout. Each webhook has its own cursor in the event
//! list.

use super::{AbortOnDrop, POLL_INTERVAL, WorkerContext, WorkerError, rerun_if};
use crate::proposer::read;
use futures_util::future::join_all;
use holdfast_api::{Consistency, Problem};
use holdfast_host::BoxFuture;
use holdfast_http::{Client, webhook};
use holdfast_payouts_state::{
    command::Order,
    ids,
    rails::MAX_RECORDS,
    store::{self, kind},
    types::{Event, Webhook},
    view,
};
use holdfast_planted::planted;
use holdfast_replica::tasks::{Task, TaskError, TaskResult};
use serde_json::json;
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};
use xxhash_rust::xxh3::xxh3_64;

/// The number of events read at once, and the maximum number of in-flight requests per webhook.
const PAGE: usize = 256;
const LANES: u64 = 8;
/// The maximum backoff after a failure.
const MAX_PAUSE: Duration = Duration::from_secs(60);

fn subject(id: &str) -> String {
    format!("the webhook `{id}`")
}

/// Starts a task for each new webhook, and stops those of deleted ones.
pub(super) async fn reconcile(
    context: &WorkerContext,
    client: &Client,
    tasks: &mut BTreeMap<String, AbortOnDrop>,
) -> Result<(), Problem> {
    let hooks = read(&context.backend, Consistency::Stale, |tables| {
        Ok(store::records::<Webhook>(tables, "", MAX_RECORDS)?)
    });
    let hooks = hooks.await?;

    for (removed, _) in tasks.extract_if(.., |id, _| !hooks.iter().any(|hook| hook.id == *id)) {
        context.failures.clear(&subject(&removed));
    }
    for Webhook { id, .. } in hooks {
        tasks.entry(id.clone()).or_insert_with(|| {
            let task = serve(context.clone(), client.clone(), id);
            AbortOnDrop(context.backend.host.spawn("payouts-webhook", task))
        });
    }
    Ok(())
}

async fn serve(context: WorkerContext, client: Client, id: String) {
    let mut task = Delivery {
        context: &context,
        client,
        id: &id,
        arrived: BTreeSet::new(),
    };
    let schedule = context.on_leader("payouts-webhook").instance(&id);
    context
        .run(
            schedule.backoff(POLL_INTERVAL, MAX_PAUSE),
            &subject(&id),
            &mut task,
        )
        .await;
}

struct Delivery<'a> {
    context: &'a WorkerContext,
    client: Client,
    id: &'a str,
    /// Events delivered after an earlier one failed. They are not posted again.
    arrived: BTreeSet<i64>,
}

impl Task for Delivery<'_> {
    fn run(&mut self) -> BoxFuture<'_, TaskResult> {
        Box::pin(async {
            let before = self.arrived.len();
            match deliver(self.context, &self.client, self.id, &mut self.arrived).await {
                Ok(has_posted) => Ok(rerun_if(has_posted)),
                Err(error) if self.arrived.len() == before => Err(error.into()),
                Err(error) => Err(TaskError::from(error).retry_after(POLL_INTERVAL)),
            }
        })
    }
}

/// Posts a page of events. Returns true if there was one.
async fn deliver(
    context: &WorkerContext,
    client: &Client,
    id: &str,
    arrived: &mut BTreeSet<i64>,
) -> Result<bool, WorkerError> {
    let name = id.to_owned();
    let page = read(&context.backend, Consistency::Stale, move |tables| {
        let (Some(hook), Some(after)) = (
            store::record::<Webhook>(tables, &name)?,
            store::note(tables, kind::DELIVERED, &name)?,
        ) else {
            return Ok(None);
        };
        let subscribed = hook.events.clone().unwrap_or_default();
        let (events, last) = view::events(tables, after, PAGE, |status| {
            subscribed.is_empty() || subscribed.contains(&status)
        })?;
        Ok((last > after).then_some((hook, after, events, last)))
    });
    let Some((hook, after, mut events, last)) = page.await? else {
        return Ok(false);
    };
    events.retain(|event| !arrived.contains(&event.sequence));
    let lane_of = |event: &Event| {
        if planted!("webhook-events-race") {
            return event.sequence.unsigned_abs() % LANES;
        }
        xxh3_64(event.payout.as_bytes()) % LANES
    };
    let lane = |lane| {
        let events = events.iter().filter(|event| lane_of(event) == lane);
        post_all(client, &hook, events.collect())
    };
    let mut outcome = Ok(true);
    for (posted, failure) in join_all((0..LANES).map(lane)).await {
        arrived.extend(posted);
        outcome = failure.map_or(outcome, Err);
    }
    if planted!("webhook-failure-ignored") {
        arrived.extend(events.iter().map(|event| event.sequence));
    }
    let through = events
        .iter()
        .find(|event| !arrived.contains(&event.sequence))
        .map_or(last, |missing| missing.sequence - 1);
    if through > after {
        context
            .proposer()
            .propose(Order::Delivered {
                webhook: id.to_owned(),
                through,
            })
            .await?;
    }
    if outcome.is_ok() {
        arrived.retain(|sequence| *sequence > through);
    }
    outcome
}

/// Posts events sequentially until the first failure. Returns the delivered sequence numbers, and the error.
async fn post_all(
    client: &Client,
    hook: &Webhook,
    events: Vec<&Event>,
) -> (Vec<i64>, Option<WorkerError>) {
    let mut posted = Vec::new();
    for event in events {
        // Sequence numbers can repeat after a restore.
        let id = format!(
            "evt_{}",
            ids::hashed(&[&event.sequence.to_string(), &event.end_to_end, &event.time])
        );
        let body = json!({"type": format!("payout.{}", event.status), "timestamp": event.time, "data": event}).to_string();
        let url = hook.url.as_deref().unwrap_or_default();
        let secret = hook.secret.as_deref().unwrap_or_default();
        let sent = match webhook::request(client, url, secret, &id, &body) {
            Some(request) => webhook::send(client, &request)
                .await
                .map_err(WorkerError::Undelivered),
            None => Err(WorkerError::InvalidWebhook),
        };
        match sent {
            Ok(()) => posted.push(event.sequence),
            Err(error) => return (posted, Some(error)),
        }
    }
    (posted, None)
}
