//! The sessions of a node, so that their statements can be listed and cancelled.

use crate::access::{READS, WRITES};
use holdfast_api::auth::{Actor, Identity};
use std::{
    net::SocketAddr,
    sync::{
        Arc, Mutex, MutexGuard, Weak,
        atomic::{AtomicBool, Ordering},
    },
};

/// The length at which the text of a statement is truncated, as in PostgreSQL.
const QUERY_BYTES: usize = 1024;

/// A session. It is listed as long as it, or one of its results, exists.
#[derive(Default)]
pub(crate) struct Activity {
    /// The process id for PostgreSQL clients. With the secret, it authorizes a cancel request.
    pub pid: i32,
    pub secret: i32,
    pub started: i64,
    actor: Option<Actor>,
    is_cancelled: AtomicBool,
    state: Mutex<State>,
}

#[derive(Default)]
pub(crate) struct State {
    pub user: String,
    pub database: String,
    pub application: String,
    pub client: Option<SocketAddr>,
    /// The current or last statement.
    pub query: String,
    pub query_start: Option<i64>,
    pub status: &'static str,
}

impl Activity {
    pub fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no panic under this lock")
    }

    /// Records the start of a statement. An earlier cancellation does not affect it.
    pub fn begin(&self, query: &str, now: i64) {
        self.is_cancelled.store(false, Ordering::Relaxed);
        let mut state = self.state();
        query[..query.floor_char_boundary(QUERY_BYTES)].clone_into(&mut state.query);
        (state.query_start, state.status) = (Some(now), "active");
    }

    pub fn cancel(&self) {
        self.is_cancelled.store(true, Ordering::Relaxed);
    }

    pub fn is_cancelled(&self) -> bool {
        self.is_cancelled.load(Ordering::Relaxed)
    }
}

#[derive(Default)]
pub(crate) struct Activities(Mutex<Vec<Weak<Activity>>>);

impl Activities {
    pub fn add(&self, identity: &Identity, random: u64, started: i64) -> Arc<Activity> {
        let pid = (random >> 33) as i32;
        let secret = random as i32;
        let activity = Arc::new(Activity {
            pid,
            secret,
            started,
            actor: Some(identity.actor),
            ..Activity::default()
        });
        let mut all = self.0.lock().expect("no panic under this lock");
        all.retain(|activity| activity.strong_count() > 0);
        all.push(Arc::downgrade(&activity));
        activity
    }

    pub fn all(&self) -> Vec<Arc<Activity>> {
        self.0
            .lock()
            .expect("no panic under this lock")
            .iter()
            .filter_map(Weak::upgrade)
            .collect()
    }

    /// Returns the sessions that a client may see and cancel: those of its key, or all if it has access to all tables.
    pub fn visible_to(&self, identity: &Identity) -> Vec<Arc<Activity>> {
        let sees_all = identity.check(READS).is_ok() && identity.check(WRITES).is_ok();
        self.all()
            .into_iter()
            .filter(|activity| sees_all || activity.actor == Some(identity.actor))
            .collect()
    }
}
