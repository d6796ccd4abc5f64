//! Limits the size of a response, and reserves its memory while it is built.
//!
//! The size of a response is known only once its documents are loaded, and the thread that loads them cannot wait. An attempt
//! that finds no memory is therefore abandoned. The request waits for twice as much, holding no document, and tries again.

use crate::{error::SearchError, handle::IndexAccess};
use holdfast_api::{
    Problem,
    budget::{Reservation, json_bytes},
};
use holdfast_fulltext::Error;
use holdfast_host::Host;
use std::sync::{
    Arc,
    atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::Relaxed},
};

/// The maximum total size of the documents in a response.
const MAX_BYTES: usize = 256 << 20;
/// The maximum number of buckets in a response.
pub(crate) const MAX_BUCKETS: usize = 65_536;
/// The number of copies of a document that exist at once while a response is encoded.
const COPIES: u64 = 3;
/// The memory for a bucket, as a JSON value and as text.
const BUCKET_BYTES: u64 = 1 << 10;
/// The memory that a response may use without a reservation, so that ordinary searches do not wait for large ones. The limits
/// on concurrent searches and connections bound it.
const UNRESERVED_BYTES: u64 = 512 << 10;

/// Enforces the limits of one attempt to build a response.
pub(crate) struct Budget {
    /// The request's reservation, and its size before the attempt.
    memory: Option<(Reservation, u64)>,
    bytes: AtomicUsize,
    buckets: AtomicUsize,
    /// The estimated memory for the response so far.
    used: AtomicU64,
    is_exhausted: AtomicBool,
}

impl Budget {
    /// Creates a budget that adds to what the request has reserved so far.
    pub fn new(memory: Option<&Reservation>) -> Budget {
        Budget {
            memory: memory.map(|memory| (memory.clone(), memory.bytes())),
            bytes: AtomicUsize::new(0),
            buckets: AtomicUsize::new(0),
            used: AtomicU64::new(0),
            is_exhausted: AtomicBool::new(false),
        }
    }

    /// Counts a document.
    pub fn spend_bytes(&self, bytes: usize) -> Result<(), Error> {
        self.count_bytes(bytes)?;
        self.try_reserve(COPIES * bytes as u64)
    }

    /// Counts the tree of values into which a part of the response is about to be parsed.
    pub fn spend_tree(&self, json: &str) -> Result<(), Error> {
        self.try_reserve(json_bytes(json.as_bytes()))
    }

    pub fn spend_buckets(&self, count: usize) -> Result<(), Error> {
        if self.buckets.fetch_add(count, Relaxed) + count > MAX_BUCKETS {
            return Err(
                format!("the response would exceed the limit of {MAX_BUCKETS} buckets").into(),
            );
        }
        self.try_reserve(BUCKET_BYTES * count as u64)
    }

    /// Counts a finished part of the response, and waits for its memory if building it has not reserved that.
    pub async fn retain(&self, host: &Host, bytes: usize) -> Result<(), SearchError> {
        self.count_bytes(bytes)?;
        self.used.fetch_add(COPIES * bytes as u64, Relaxed);
        if let Some((memory, base)) = &self.memory {
            let total = base + self.needed();
            memory.shrink_to(total);
            memory.grow(host, total - memory.bytes()).await?;
        }
        Ok(())
    }

    fn count_bytes(&self, bytes: usize) -> Result<(), Error> {
        if self.bytes.fetch_add(bytes, Relaxed) + bytes > MAX_BYTES {
            return Err(format!(
                "the response would exceed the limit of {MAX_BYTES} bytes; request fewer documents"
            )
            .into());
        }
        Ok(())
    }

    fn needed(&self) -> u64 {
        self.used.load(Relaxed).saturating_sub(UNRESERVED_BYTES)
    }

    fn try_reserve(&self, bytes: u64) -> Result<(), Error> {
        self.used.fetch_add(bytes, Relaxed);
        match &self.memory {
            Some((memory, base)) if !memory.try_grow_to(base + self.needed()) => {
                self.is_exhausted.store(true, Relaxed);
                Err("not enough memory for the response".to_owned().into())
            }
            _ => Ok(()),
        }
    }

    /// Waits for more memory than the last attempt lacked, and starts counting again.
    async fn renew(&self, host: &Host) -> Result<(), Problem> {
        if let Some((memory, base)) = &self.memory {
            let available = memory.max_bytes().saturating_sub(*base);
            let bytes = (2 * self.needed()).min(available).max(self.needed());
            memory.shrink_to(*base);
            memory.grow(host, bytes).await?;
        }
        self.bytes.store(0, Relaxed);
        self.buckets.store(0, Relaxed);
        self.used.store(0, Relaxed);
        Ok(())
    }

    /// Repeats an attempt, which must have no effects, until it has enough memory.
    pub async fn run<T, F: Future<Output = Result<T, SearchError>>>(
        self,
        host: &Host,
        attempt: impl Fn(Arc<Budget>) -> F,
    ) -> Result<T, SearchError> {
        let budget = Arc::new(self);
        loop {
            let result = attempt(budget.clone()).await;
            if !budget.is_exhausted.swap(false, Relaxed) {
                return result;
            }
            drop(result);
            budget.renew(host).await?;
        }
    }
}

impl IndexAccess<'_> {
    /// Runs a [search](Self::search) that builds a response. It may run more than once.
    pub async fn render<T: Send + 'static>(
        self,
        render: impl Fn(&Budget) -> Result<T, Error> + Send + Sync + 'static,
    ) -> Result<T, SearchError> {
        let render = Arc::new(render);
        let attempt = move |budget: Arc<Budget>| {
            let render = render.clone();
            self.search(move || render(&budget))
        };
        Budget::new(self.memory)
            .run(&self.backend.host, attempt)
            .await
    }
}
