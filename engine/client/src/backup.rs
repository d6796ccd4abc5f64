//! Fetches a backup.

use super::{Call, Client, ClientError, Effect, Retries};
use crate::wire::Consistency;
use holdfast_api::ProblemKind;
use holdfast_cluster::backup::{BackupError, Decoder, Frame, Head};
use http::Method;
use http_body_util::BodyExt;
use std::io;

/// Maximum number of restarts of an interrupted backup.
const MAX_RESTARTS: u32 = 3;

/// The options of a backup.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BackupQuery {
    /// Whether to include the blobs of the node that serves the backup.
    pub blobs: bool,
    /// The read consistency. A stale backup needs no quorum, but may lack acknowledged writes.
    pub consistency: Consistency,
}

/// A destination for the bytes of a backup.
pub trait BackupSink {
    /// Writes the next bytes.
    fn write(&mut self, bytes: &[u8]) -> io::Result<()>;

    /// Discards the bytes written so far, because the backup restarts. Returns false if that is not possible.
    fn begin_again(&mut self, reason: &str) -> io::Result<bool>;
}

impl BackupSink for Vec<u8> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.extend_from_slice(bytes);
        Ok(())
    }

    fn begin_again(&mut self, _: &str) -> io::Result<bool> {
        self.clear();
        Ok(true)
    }
}

/// The reason that a node did not deliver a complete backup.
#[derive(Debug, thiserror::Error)]
enum TransferError {
    #[error("the transfer timed out")]
    TimedOut,
    #[error("the transfer was interrupted; see the node's log")]
    Interrupted,
    #[error("the transfer ended prematurely")]
    Truncated,
    #[error(transparent)]
    Invalid(BackupError),
}

impl Client {
    /// Streams a backup into `sink`, verifying it as it arrives. Returns its header and length. The outer error comes
    /// from the sink.
    pub async fn backup(
        &self,
        query: BackupQuery,
        sink: &mut (dyn BackupSink + Send),
    ) -> io::Result<Result<(Head, u64), ClientError>> {
        let target = format!(
            "/v1/backup?blobs={}&consistency={}",
            query.blobs,
            query.consistency.as_str()
        );
        let call = Call::new(Method::GET, target, Effect::Read);
        let mut retries = Retries::new(self);
        let mut restarts = 0;
        let mut too_old = 0;
        loop {
            let error = match self.open(&call).await {
                // During an upgrade, another endpoint may run a version that supports backups.
                Err(error)
                    if error.problem_kind() == Some(ProblemKind::UnknownRoute)
                        && too_old + 1 < self.endpoints().len() =>
                {
                    too_old += 1;
                    self.go_on();
                    continue;
                }
                Err(error) => error,
                Ok(mut opened) => match self.receive(&mut opened.body, sink).await? {
                    Ok(done) => return Ok(Ok(done)),
                    Err(error) => {
                        let reason = error.to_string();
                        let error = ClientError::Unreachable {
                            endpoint: "a node for a complete backup".to_owned(),
                            detail: reason.clone(),
                        };
                        restarts += 1;
                        if restarts > MAX_RESTARTS || !sink.begin_again(&reason)? {
                            return Ok(Err(error));
                        }
                        retries = Retries::new(self);
                        error
                    }
                },
            };
            too_old = 0;
            if let Err(error) = retries.after(error).await {
                return Ok(Err(error));
            }
        }
    }

    async fn receive(
        &self,
        body: &mut hyper::body::Incoming,
        sink: &mut (dyn BackupSink + Send),
    ) -> io::Result<Result<(Head, u64), TransferError>> {
        let mut decoder = Decoder::default();
        let mut head = None;
        loop {
            let chunk = match self
                .host()
                .timeout(self.config().attempt_timeout, body.frame())
                .await
            {
                Err(_) => return Ok(Err(TransferError::TimedOut)),
                Ok(Some(Err(_))) => return Ok(Err(TransferError::Interrupted)),
                Ok(Some(Ok(frame))) => frame.into_data().unwrap_or_default(),
                Ok(None) => {
                    let complete = decoder.finish().ok().and_then(|bytes| Some((head?, bytes)));
                    return Ok(complete.ok_or(TransferError::Truncated));
                }
            };
            decoder.feed(&chunk);
            loop {
                match decoder.frame() {
                    Ok(None) => break,
                    Ok(Some(Frame::Head(header))) => head = Some(*header),
                    Ok(Some(_)) => {}
                    Err(error) => return Ok(Err(TransferError::Invalid(error))),
                }
            }
            sink.write(&chunk)?;
        }
    }
}
