//! Request bodies: bytes, or a streamed file.

use bytes::Bytes;
use holdfast_host::{BoxFuture, Host, OpenMode, read_exact_at};
use http_body_util::Full;
use hyper::body::{Body, Frame, SizeHint};
use std::{
    io,
    path::PathBuf,
    pin::Pin,
    task::{Context, Poll, ready},
};

/// The number of bytes of a file that are buffered at a time.
const CHUNK_BYTES: u64 = 256 << 10;

/// A file to upload. Its first `bytes` bytes are sent; if it has become shorter, the request fails.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileContent {
    /// The path on the host's disk.
    pub path: PathBuf,
    /// The length in bytes.
    pub bytes: u64,
}

/// A request body. Every attempt sends it from the beginning.
#[derive(Clone, Debug)]
pub enum Content {
    /// In-memory bytes.
    Bytes(Bytes),
    /// A file that is streamed from disk.
    File(FileContent),
}

impl Content {
    /// Returns the body for one attempt.
    pub(super) fn body(&self, host: &Host) -> ContentBody {
        match self {
            Content::Bytes(bytes) => ContentBody::Bytes(Full::new(bytes.clone())),
            Content::File(file) => ContentBody::File(FileBody {
                host: host.clone(),
                file: file.clone(),
                at: 0,
                reading: None,
            }),
        }
    }
}

impl From<Bytes> for Content {
    fn from(bytes: Bytes) -> Self {
        Content::Bytes(bytes)
    }
}

/// The body of a request.
pub(super) enum ContentBody {
    Bytes(Full<Bytes>),
    File(FileBody),
}

/// A file that is being streamed.
pub(super) struct FileBody {
    host: Host,
    file: FileContent,
    at: u64,
    reading: Option<BoxFuture<'static, io::Result<Bytes>>>,
}

impl FileBody {
    fn read(&self) -> BoxFuture<'static, io::Result<Bytes>> {
        let host = self.host.clone();
        let path = self.file.path.clone();
        let at = self.at;
        let length = (self.file.bytes - at).min(CHUNK_BYTES) as usize;
        Box::pin(async move {
            let read = host.blocking(move |disk| {
                let file = disk.open(&path, OpenMode::Read)?;
                let mut chunk = vec![0; length];
                let read = read_exact_at(disk, file, at, &mut chunk);
                disk.close(file);
                read.map(|()| chunk.into())
            });
            read.await
        })
    }

    fn poll_chunk(&mut self, cx: &mut Context<'_>) -> Poll<Option<io::Result<Bytes>>> {
        if self.at >= self.file.bytes {
            return Poll::Ready(None);
        }
        let mut reading = match self.reading.take() {
            Some(reading) => reading,
            None => self.read(),
        };
        let Poll::Ready(chunk) = reading.as_mut().poll(cx) else {
            self.reading = Some(reading);
            return Poll::Pending;
        };
        match &chunk {
            Ok(chunk) => self.at += chunk.len() as u64,
            // An error ends the stream.
            Err(_) => self.at = self.file.bytes,
        }
        Poll::Ready(Some(chunk))
    }
}

impl Body for ContentBody {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        match self.get_mut() {
            ContentBody::Bytes(full) => {
                let frame = ready!(Pin::new(full).poll_frame(cx));
                // An in-memory body cannot fail.
                Poll::Ready(frame.map(|frame| frame.map_err(|never| match never {})))
            }
            ContentBody::File(file) => {
                let chunk = ready!(file.poll_chunk(cx));
                Poll::Ready(chunk.map(|chunk| chunk.map(Frame::data)))
            }
        }
    }

    fn is_end_stream(&self) -> bool {
        match self {
            ContentBody::Bytes(full) => full.is_end_stream(),
            ContentBody::File(file) => file.at >= file.file.bytes,
        }
    }

    fn size_hint(&self) -> SizeHint {
        match self {
            ContentBody::Bytes(full) => full.size_hint(),
            ContentBody::File(file) => SizeHint::with_exact(file.file.bytes - file.at),
        }
    }
}
