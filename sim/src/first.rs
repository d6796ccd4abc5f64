//! Runs many trials in parallel.

use std::sync::atomic::{AtomicU32, AtomicUsize, Ordering};

/// Calls `work` with each index below `count`, on all processors. Returns the result with the lowest index, and that
/// index.
#[allow(
    clippy::disallowed_methods,
    reason = "each run has a thread of its own anyway"
)]
pub fn first<T: Send>(
    count: usize,
    work: impl Fn(usize) -> Option<T> + Sync,
) -> Option<(usize, T)> {
    let next = AtomicUsize::new(0);
    let best = AtomicUsize::new(usize::MAX);
    let search = || {
        loop {
            let index = next.fetch_add(1, Ordering::Relaxed);
            if index >= count.min(best.load(Ordering::Relaxed)) {
                return None;
            }
            if let Some(found) = work(index) {
                best.fetch_min(index, Ordering::Relaxed);
                // Any further index that this thread could take is higher.
                return Some((index, found));
            }
        }
    };
    let processors = std::thread::available_parallelism().map_or(1, usize::from);
    std::thread::scope(|scope| {
        let threads: Vec<_> = (0..processors).map(|_| scope.spawn(search)).collect();
        let ends = threads
            .into_iter()
            .filter_map(|thread| match thread.join() {
                Ok(found) => found,
                Err(payload) => std::panic::resume_unwind(payload),
            });
        ends.min_by_key(|(index, _)| *index)
    })
}

/// Calls `work` with each index below `count`, on all processors. Returns how many calls returned true.
pub fn count(count: usize, work: impl Fn(usize) -> bool + Sync) -> u32 {
    let found = AtomicU32::new(0);
    first(count, |index| -> Option<()> {
        found.fetch_add(work(index).into(), Ordering::Relaxed);
        None
    });
    found.into_inner()
}

#[cfg(test)]
mod tests {
    use super::{count, first};

    #[test]
    fn first_returns_the_lowest_matching_index() {
        let odd = |index| (index % 1_000 == 777).then_some(index * 2);
        assert_eq!(first(10_000, odd), Some((777, 1_554)));
        assert_eq!(first(700, odd), None);
        assert_eq!(count(10_000, |index| odd(index).is_some()), 10);
    }
}
