//! Puts the machines' `tracing` events on the timeline.
//!
//! The subscriber exists only while a timeline is recorded, and passes everything on to the one that it replaces.

use super::{entropy, world::World};
use holdfast_record::{TimelineEvent, log_line::LogLine};
use std::{
    fmt::{self, Write},
    sync::{Arc, OnceLock, Weak},
};
use tracing::{
    Dispatch, Event, Level, Metadata, Subscriber,
    dispatcher::{self, DefaultGuard},
    field::{Field, Visit},
    level_filters::LevelFilter,
    span::{Attributes, Id, Record},
    subscriber::{Interest, NoSubscriber},
};

/// The maximum length of a line, in bytes.
const MAX_LINE_BYTES: usize = 1_000;
/// Libraries whose debug events describe every frame or task.
const VERBOSE_CRATES: [&str; 7] = [
    "h2",
    "hyper",
    "hyper_util",
    "madsim",
    "rustls",
    "tantivy",
    "tower",
];

impl World {
    /// Returns a dispatcher that puts `tracing` events on the lane of `machine`, or `None` if no timeline is recorded.
    /// It passes all events and spans on to the calling thread's current subscriber.
    pub fn log_dispatch(&self, machine: u32) -> Option<Dispatch> {
        self.is_drawn().then(|| dispatch(self, Some(machine)))
    }
}

/// Records the events of all machines whose tasks run on this thread, until it is dropped.
pub(super) struct Capture {
    world: World,
    dispatch: Dispatch,
    guard: Option<DefaultGuard>,
}

impl Capture {
    /// Starts to record. Returns `None` if the world has no timeline.
    pub(super) fn start(world: &World) -> Option<Capture> {
        world.is_drawn().then(|| {
            let dispatch = dispatch(world, None);
            Capture {
                world: world.clone(),
                guard: Some(dispatcher::set_default(&dispatch)),
                dispatch,
            }
        })
    }

    /// Runs code that belongs to no machine. If that code installs a subscriber, it receives the machines' events.
    pub(super) fn suspended<T>(&mut self, run: impl FnOnce() -> T) -> T {
        self.guard = None;
        let had_subscriber = has_subscriber();
        let output = run();
        if has_subscriber() != had_subscriber {
            self.dispatch = dispatch(&self.world, None);
        }
        self.guard = Some(dispatcher::set_default(&self.dispatch));
        output
    }
}

fn has_subscriber() -> bool {
    dispatcher::get_default(|current| !current.is::<NoSubscriber>())
}

fn dispatch(world: &World, machine: Option<u32>) -> Dispatch {
    // While only one dispatcher exists, `tracing` caches the interest of whichever thread reaches a call site first.
    // A thread without a subscriber would then disable that call site for all.
    static SECOND: OnceLock<Dispatch> = OnceLock::new();
    SECOND.get_or_init(|| Dispatch::new(NoSubscriber::new()));

    let shared = world.shared::<OnceLock<World>>();
    shared.get_or_init(|| world.clone());
    let next = dispatcher::get_default(|current| {
        let recorder = current.downcast_ref::<Recorder>();
        recorder.map_or(current, |recorder| &recorder.next).clone()
    });
    Dispatch::new(Recorder {
        world: Arc::downgrade(&shared),
        machine,
        next,
    })
}

struct Recorder {
    /// A weak reference, because the world holds spans, and each span holds its subscriber.
    world: Weak<OnceLock<World>>,
    /// The lane of all events, or `None` for that of the running task.
    machine: Option<u32>,
    next: Dispatch,
}

fn is_recorded(metadata: &Metadata<'_>) -> bool {
    let library = metadata.target().split("::").next().unwrap_or_default();
    let max_level = if VERBOSE_CRATES.contains(&library) {
        Level::WARN
    } else {
        Level::DEBUG
    };
    metadata.is_event() && *metadata.level() <= max_level
}

impl Recorder {
    fn add_to_timeline(&self, event: &Event<'_>) -> Option<()> {
        let lane = self.machine.or_else(entropy::current_machine)?;
        let world = self.world.upgrade()?;

        let mut fields = Fields::default();
        event.record(&mut fields);
        let mut text = fields.message + &fields.others;
        if text.len() > MAX_LINE_BYTES {
            text.truncate(text.floor_char_boundary(MAX_LINE_BYTES));
            text.push_str("...");
        }
        let line = LogLine {
            level: event.metadata().level().as_str(),
            target: event.metadata().target(),
            text: text.trim_start(),
        };
        let label = line.to_string();

        // A closure that runs under the world's lock may log. Waiting for the lock would then deadlock.
        world.get()?.unless_locked(|core| {
            let at = core.now;
            let note = TimelineEvent::Note { at, lane, label };
            core.trace.timeline(|timeline| timeline.push_log(note));
        })
    }
}

impl Subscriber for Recorder {
    fn register_callsite(&self, metadata: &'static Metadata<'static>) -> Interest {
        let interest = self.next.register_callsite(metadata);
        if is_recorded(metadata) {
            Interest::sometimes()
        } else {
            interest
        }
    }

    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        is_recorded(metadata) || self.next.enabled(metadata)
    }

    /// `tracing` takes the maximum over all subscribers, which include the next one.
    fn max_level_hint(&self) -> Option<LevelFilter> {
        Some(LevelFilter::DEBUG)
    }

    fn event(&self, event: &Event<'_>) {
        let is_recorded = is_recorded(event.metadata());
        if is_recorded {
            self.add_to_timeline(event);
        }
        if !is_recorded || self.next.enabled(event.metadata()) {
            self.next.event(event);
        }
    }

    fn new_span(&self, span: &Attributes<'_>) -> Id {
        self.next.new_span(span)
    }

    fn record(&self, span: &Id, values: &Record<'_>) {
        self.next.record(span, values);
    }

    fn record_follows_from(&self, span: &Id, follows: &Id) {
        self.next.record_follows_from(span, follows);
    }

    fn enter(&self, span: &Id) {
        self.next.enter(span);
    }

    fn exit(&self, span: &Id) {
        self.next.exit(span);
    }

    fn clone_span(&self, span: &Id) -> Id {
        self.next.clone_span(span)
    }

    fn try_close(&self, span: Id) -> bool {
        self.next.try_close(span)
    }

    fn current_span(&self) -> tracing_core::span::Current {
        self.next.current_span()
    }
}

/// The formatted fields of an event.
#[derive(Default)]
struct Fields {
    message: String,
    others: String,
}

impl Visit for Fields {
    fn record_str(&mut self, field: &Field, value: &str) {
        if !value.is_empty() {
            self.record_debug(field, &format_args!("{value}"));
        }
    }

    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        // A value that fails to format leaves what it has written.
        let _ = match field.name() {
            "message" => write!(self.message, "{value:?}"),
            name => write!(self.others, " {name}={value:?}"),
        };
    }
}
