//! Tests log lines and decoded streams on a timeline, and the report of clients that hang.

use holdfast_record::TimelineEvent;
use holdfast_sim::{
    full::{self, Ended, Settings},
    plan::Plan,
};
use std::{
    future::pending,
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tracing::{Event, Subscriber, level_filters::LevelFilter};
use tracing_subscriber::{
    Layer,
    layer::{Context, SubscriberExt},
    registry::LookupSpan,
};

fn settings(timeline: bool) -> Settings {
    let plan = Plan::quiet("timelines", 7, 1, 1_000_000_000);
    Settings {
        timeline,
        ..Settings::new(plan, 2)
    }
}

/// Runs a client whose request gets no response, and one that returns.
fn hang(timeline: bool) -> Ended<()> {
    full::run(settings(timeline), |world| async move {
        world.machine("server", |host| async move {
            let address = "0.0.0.0:80".parse().unwrap();
            let mut listener = host.network.listen(address).await.unwrap();
            let _connection = listener.accept().await.unwrap();
            tracing::info!(port = 80, "accepted");
            tracing::trace!("too detailed");
            pending::<()>().await;
        });
        world.client("quick", |_| async {}).await;
        let client = world.client("stuck", |host| async move {
            host.sleep(Duration::from_millis(1)).await;
            let server = host.network.resolve("server", 80).await.unwrap()[0];
            let mut stream = host.network.connect(server).await.unwrap();
            stream.write_all(b"GET /a HTTP/1.1\r\n\r\n").await.unwrap();
            tracing::debug!("sent");
            stream.read_u8().await.unwrap();
        });
        client.await;
    })
}

fn logs(ended: &Ended<()>) -> Vec<(u32, String)> {
    let events = ended.timeline.iter().flat_map(|timeline| &timeline.events);
    let notes = events.filter_map(|event| match event {
        TimelineEvent::Note { lane, label, .. } => {
            Some((*lane, label.replace(module_path!(), "test")))
        }
        _ => None,
    });
    let mut notes = Vec::from_iter(notes);
    notes.sort();
    notes
}

#[test]
fn timeline_records_logs_and_decoded_messages_without_changing_the_trace() {
    let recorded = hang(true);
    let plain = hang(false);
    assert_eq!(recorded.trace_hash, plain.trace_hash);
    assert_eq!(recorded.failures, plain.failures);

    let expected = [
        (0, "INFO test: accepted port=80".to_owned()),
        (2, "DEBUG test: sent".to_owned()),
    ];
    assert_eq!(logs(&recorded), expected);
    let is_request = |event: &TimelineEvent| matches!(event, TimelineEvent::Message { from: 2, to: 0, label, .. } if label.starts_with("GET /a, "));
    assert!(recorded.timeline.unwrap().events.iter().any(is_request));
}

#[test]
fn hung_run_reports_its_unfinished_clients() {
    let message = &hang(false).failures[0].message;
    let clients = "clients that had not returned: `stuck` (waiting on a connection to server)";
    assert!(message.ends_with(clients), "{message}");
}

/// Collects the level of each event, and the name of its span.
#[derive(Clone, Default)]
struct Collector(Arc<Mutex<Vec<String>>>);

impl<S: Subscriber + for<'a> LookupSpan<'a>> Layer<S> for Collector {
    fn on_event(&self, event: &Event<'_>, context: Context<'_, S>) {
        let span = context.event_span(event).map_or("", |span| span.name());
        let line = format!("{} in {span}", event.metadata().level());
        self.0.lock().unwrap().push(line);
    }
}

#[test]
fn a_subscriber_of_the_scenario_keeps_its_events_and_its_filter() {
    let collector = Collector::default();
    let subscriber = tracing_subscriber::registry()
        .with(LevelFilter::INFO)
        .with(collector.clone());
    let ended = full::run(settings(true), |world| async move {
        let _guard = tracing::subscriber::set_default(subscriber);
        let outside = world.clone();
        world.machine("server", |_| pending());
        let client = world.client("client", |_| async move {
            tracing::info_span!("request").in_scope(|| {
                tracing::warn!("slow");
                tracing::debug!("details");
            });
            let dispatch = outside.log_dispatch(0).unwrap();
            tracing::dispatcher::with_default(&dispatch, || {
                tracing::info_span!("thread").in_scope(|| tracing::info!("elsewhere"))
            });
            outside.links(|_| tracing::debug!("under the world's lock"));
        });
        client.await;
    });

    assert_eq!(
        *collector.0.lock().unwrap(),
        ["WARN in request", "INFO in thread"]
    );
    let expected = [
        (0, "INFO test: elsewhere"),
        (1, "DEBUG test: details"),
        (1, "WARN test: slow"),
    ];
    assert_eq!(
        logs(&ended),
        expected.map(|(lane, line)| (lane, line.to_owned()))
    );
}
