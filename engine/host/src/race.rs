//! Waiting for two futures, or for the first of them, in a known order.

use std::{
    future::{Future, poll_fn},
    pin::pin,
    task::Poll,
};

/// Which of two futures was ready first, and with what.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum First<A, B> {
    /// The one.
    One(A),
    /// The other.
    Other(B),
}

/// Waits for either future and drops the one that is late. `one` is polled first, so that it wins when both are ready:
/// which does is decided by the program, never by chance.
pub async fn first<A: Future, B: Future>(one: A, other: B) -> First<A::Output, B::Output> {
    let (mut one, mut other) = (pin!(one), pin!(other));
    poll_fn(move |cx| {
        if let Poll::Ready(output) = one.as_mut().poll(cx) {
            return Poll::Ready(First::One(output));
        }
        other.as_mut().poll(cx).map(First::Other)
    })
    .await
}

/// Waits for both futures, which run side by side.
pub async fn both(one: impl Future, other: impl Future) {
    let (mut one, mut other) = (pin!(one), pin!(other));
    let is_one = matches!(first(one.as_mut(), other.as_mut()).await, First::One(_));
    if is_one {
        other.await;
    } else {
        one.await;
    }
}
