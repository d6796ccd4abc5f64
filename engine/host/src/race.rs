//! Deterministic select and join of two futures, and yielding to other tasks.

use std::{
    future::{Future, poll_fn},
    pin::pin,
    task::Poll,
};

/// The output of whichever of two futures completed first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum First<A, B> {
    /// The output of the first argument.
    One(A),
    /// The output of the second argument.
    Other(B),
}

/// Waits for either future and drops the other. `one` is polled first, so it deterministically wins if both are ready.
pub async fn first<A: Future, B: Future>(one: A, other: B) -> First<A::Output, B::Output> {
    let mut one = pin!(one);
    let mut other = pin!(other);
    poll_fn(move |cx| {
        if let Poll::Ready(output) = one.as_mut().poll(cx) {
            return Poll::Ready(First::One(output));
        }
        other.as_mut().poll(cx).map(First::Other)
    })
    .await
}

/// Runs both futures concurrently and waits for both.
pub async fn both(one: impl Future, other: impl Future) {
    let mut one = pin!(one);
    let mut other = pin!(other);
    let is_one = matches!(first(one.as_mut(), other.as_mut()).await, First::One(_));
    if is_one {
        other.await;
    } else {
        one.await;
    }
}

/// Lets the other tasks run that are ready, or whose sockets are. A task that serves many others then finds a larger batch.
pub async fn yield_now() {
    tokio::task::yield_now().await;
}

/// Runs `future`, but [yields](yield_now) after each wake-up for which `is_busy` is true.
pub async fn batching<F: Future>(future: F, is_busy: impl Fn() -> bool) -> F::Output {
    let mut future = pin!(future);
    let mut has_yielded = false;
    poll_fn(|cx| {
        has_yielded = !has_yielded && is_busy();
        if has_yielded && pin!(yield_now()).poll(cx).is_pending() {
            return Poll::Pending;
        }
        future.as_mut().poll(cx)
    })
    .await
}
