//! A request body whose messages count against the node's memory budget.

use super::status;
use crate::budget::{MessageMemory, Reservation};
use bytes::Bytes;
use holdfast_host::Host;
use holdfast_http::grpc::PREFIX_BYTES;
use hyper::body::{Body, Frame, Incoming};
use std::{
    pin::Pin,
    task::{Context, Poll},
};
use tonic::Status;

/// The body of a gRPC call. A message stays reserved until the next one is awaited, or the body is dropped. Without
/// memory, the body fails with `RESOURCE_EXHAUSTED`.
pub struct MeteredBody {
    body: Incoming,
    memory: MessageMemory,
    partial: PartialMessage,
}

impl MeteredBody {
    /// Wraps the body of a call to `service`, which needs `factor` bytes of memory per byte of a message.
    pub fn new(host: &Host, service: &'static str, factor: u64, body: Incoming) -> MeteredBody {
        MeteredBody {
            body,
            memory: MessageMemory::new(host, service, factor),
            partial: PartialMessage::default(),
        }
    }

    pub(crate) fn reservation(&self) -> &Reservation {
        self.memory.reservation()
    }
}

impl Body for MeteredBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let this = self.get_mut();
        let frame = match Pin::new(&mut this.body).poll_frame(cx) {
            Poll::Ready(Some(Ok(frame))) => frame,
            Poll::Ready(Some(Err(error))) => {
                return Poll::Ready(Some(Err(Status::from_error(error.into()))));
            }
            Poll::Ready(None) => return Poll::Ready(None),
            Poll::Pending => {
                let stalled = this.memory.poll_stalled(cx, this.partial.bytes);
                return stalled.map(|problem| Some(Err(status(&problem))));
            }
        };

        if let Some(data) = frame.data_ref().filter(|data| !data.is_empty()) {
            if let Err(problem) = this.memory.received(this.partial.bytes + data.len()) {
                return Poll::Ready(Some(Err(status(&problem))));
            }
            this.partial.advance(data);
        }
        Poll::Ready(Some(Ok(frame)))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }
}

/// The incomplete message at the end of the data so far.
#[derive(Default)]
struct PartialMessage {
    /// The bytes received, including the prefix.
    bytes: usize,
    prefix: [u8; PREFIX_BYTES],
}

impl PartialMessage {
    fn advance(&mut self, mut data: &[u8]) {
        while let Some((first, rest)) = data.split_first() {
            if self.bytes < PREFIX_BYTES {
                self.prefix[self.bytes] = *first;
                self.bytes += 1;
                data = rest;
            }
            if self.bytes >= PREFIX_BYTES {
                let [_, length @ ..] = self.prefix;
                let total = PREFIX_BYTES + u32::from_be_bytes(length) as usize;
                let consumed = data.len().min(total - self.bytes);
                self.bytes = (self.bytes + consumed) % total;
                data = &data[consumed..];
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use holdfast_http::grpc::framed;

    #[test]
    fn only_the_incomplete_message_is_counted() {
        let messages: [&[u8]; 4] = [b"one", b"", &[7; 300], b"z"];
        let body = messages.map(framed).concat();
        let boundaries = [0, 8, 13, 318, 324];

        for size in 1..=body.len() {
            let mut partial = PartialMessage::default();
            let mut offset = 0;
            for chunk in body.chunks(size) {
                partial.advance(chunk);
                offset += chunk.len();
                let start = boundaries.into_iter().rfind(|start| *start <= offset);
                assert_eq!(Some(offset - partial.bytes), start, "chunks of {size}");
            }
        }
    }
}
