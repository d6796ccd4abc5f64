//! A linearizability check for one value that clients read and write.

use crate::note;
use holdfast_sim::check::linearizability::{self, Model, Operation, Verdict};
use std::{
    fmt::Debug,
    hash::Hash,
    marker::PhantomData,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

/// The limit of the search, which takes a few seconds.
const MAX_STEPS: u64 = 20_000_000;

/// Records the reads and writes of one value, and checks that each seems to have happened at an instant between its
/// request and its response. Clones share the record, so give one to each client.
///
/// The value starts as `None`. A write that fails or is cancelled may take effect at any later time, or never. The check is
/// fastest and sharpest if no two writes have the same value.
///
/// # Examples
/// ```no_run
/// # async fn put(_: u64) -> std::io::Result<()> { Ok(()) }
/// # async fn get() -> std::io::Result<Option<u64>> { Ok(None) }
/// # async fn client() {
/// let register = holdfast_testing::Register::default();
/// register.write(7, put(7)).await.ok();
/// register.read(get()).await.ok();
/// register.assert_linearizable();
/// # }
/// ```
#[derive(Clone)]
pub struct Register<V>(Arc<Mutex<History<V>>>);

struct History<V> {
    /// The number of requests and responses so far. One thread runs at a time, so it orders them exactly.
    clock: u64,
    operations: Vec<Operation<Call<V>, ()>>,
}

#[derive(Clone, Debug, PartialEq)]
enum Call<V> {
    /// A read, with its result.
    Read(Option<V>),
    Write(V),
}

impl<V> Default for Register<V> {
    fn default() -> Self {
        Register(Arc::new(Mutex::new(History {
            clock: 0,
            operations: Vec::new(),
        })))
    }
}

impl<V: Clone + Debug + Eq + Hash> Register<V> {
    /// Runs and records a request that writes `value`.
    ///
    /// # Errors
    /// Those of `request`.
    pub async fn write<T, E>(
        &self,
        value: V,
        request: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        note(format!("write {value:?}"));
        let index = self.history().begin(Call::Write(value.clone()));
        let response = request.await?;
        self.history().end(index, Call::Write(value.clone()));
        note(format!("write {value:?}: ok"));
        Ok(response)
    }

    /// Runs and records a request that reads the value.
    ///
    /// # Errors
    /// Those of `request`.
    pub async fn read<E>(
        &self,
        request: impl Future<Output = Result<Option<V>, E>>,
    ) -> Result<Option<V>, E> {
        let index = self.history().begin(Call::Read(None));
        let value = request.await?;
        self.history().end(index, Call::Read(value.clone()));
        note(format!("read: {value:?}"));
        Ok(value)
    }

    /// Checks the operations so far.
    ///
    /// # Panics
    /// Panics if they are not linearizable, if no read has succeeded, or if there are too many concurrent ones to decide.
    #[track_caller]
    pub fn assert_linearizable(&self) {
        let all = self.history().operations.clone();
        let reads = all.iter().filter(|operation| operation.returned.is_some());
        let reads = Vec::from_iter(reads.filter_map(|operation| match &operation.call {
            Call::Read(value) => Some(value.as_ref()),
            Call::Write(_) => None,
        }));
        assert!(
            !reads.is_empty(),
            "no read has succeeded, so there is nothing to check"
        );

        // An operation without a response matters only if a read has seen it.
        let matters = |operation: &&Operation<Call<V>, ()>| {
            operation.returned.is_some()
                || matches!(&operation.call, Call::Write(value) if reads.contains(&Some(value)))
        };
        let operations = Vec::from_iter(all.iter().filter(matters).cloned());
        match linearizability::check(&Sequential(PhantomData), &operations, MAX_STEPS) {
            Verdict::Linearizable => {}
            Verdict::Undecided => {
                panic!("too many operations overlap to decide whether they are linearizable")
            }
            Verdict::Violation { longest, stuck } => {
                let recent = &longest[longest.len().saturating_sub(3)..];
                let recent = Vec::from_iter(recent.iter().map(|index| &operations[*index].call));
                panic!(
                    "not linearizable: {:?} cannot follow {recent:?}",
                    operations[stuck].call
                );
            }
        }
    }

    fn history(&self) -> MutexGuard<'_, History<V>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<V> History<V> {
    /// Records a request, and returns its index.
    fn begin(&mut self, call: Call<V>) -> usize {
        self.clock += 1;
        self.operations.push(Operation {
            called: self.clock,
            returned: None,
            call,
        });
        self.operations.len() - 1
    }

    fn end(&mut self, index: usize, call: Call<V>) {
        self.clock += 1;
        self.operations[index].call = call;
        self.operations[index].returned = Some((self.clock, ()));
    }
}

/// The register that executes one operation at a time.
struct Sequential<V>(PhantomData<V>);

impl<V: Clone + Debug + Eq + Hash> Model for Sequential<V> {
    type Call = Call<V>;
    type Return = ();
    type State = Option<V>;

    fn initial(&self) -> Option<V> {
        None
    }

    fn step(&self, state: &Option<V>, call: &Call<V>, _: Option<&()>) -> Option<Option<V>> {
        match call {
            Call::Read(value) => (value == state).then(|| state.clone()),
            Call::Write(value) => Some(Some(value.clone())),
        }
    }

    fn is_read(&self, call: &Call<V>, (): &()) -> bool {
        matches!(call, Call::Read(_))
    }
}
