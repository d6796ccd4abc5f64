//! Replicates files and large transactions in chunks.

use crate::{Columns, spool::Spool};
use holdfast_api::Consistency;
use holdfast_columnar::{Command, Done, File, Transaction};
use holdfast_sql::{ErrorKind, Result};
use std::sync::Arc;

/// The maximum size of an upload chunk in one command.
const CHUNK_BYTES: usize = 1 << 20;
/// An upper bound on the size of an upload command without its data.
const CHUNK_OVERHEAD: usize = 64;

impl Columns {
    fn chunk_bytes(&self) -> usize {
        CHUNK_BYTES.min(self.options.command_bytes - CHUNK_OVERHEAD)
    }

    /// Proposes an upload chunk, with retries. Chunks are idempotent, and invisible until their transaction commits.
    async fn send(&self, chunk: &Command) -> Result<()> {
        let mut sent = self.propose(chunk).await;
        for _ in 0..3 {
            if sent
                .as_ref()
                .is_err_and(|error| error.kind == ErrorKind::Unknown)
            {
                sent = self.propose(chunk).await;
            }
        }
        sent.map(drop).map_err(|error| match error.kind {
            ErrorKind::Unknown => ErrorKind::Unavailable
                .because("the cluster did not acknowledge the uploaded rows; nothing was changed"),
            _ => error,
        })
    }

    /// Replicates the consecutive files in a spool, which end at these offsets.
    pub(crate) async fn upload(
        &self,
        upload: u128,
        spool: Spool,
        ends: &[u64],
    ) -> Result<Vec<Arc<File>>> {
        let spool = Arc::new(spool);
        let mut offset = 0;
        for end in ends {
            while offset < *end {
                let spool = spool.clone();
                let length = (end - offset).min(self.chunk_bytes() as u64);
                let bytes = self
                    .host()
                    .blocking(move |disk| spool.read(disk, offset, length as usize))
                    .await?;
                self.admit_write(bytes.len()).await?;
                self.send(&Command::Upload {
                    upload,
                    offset,
                    bytes,
                    ends_file: offset + length == *end,
                })
                .await?;
                offset += length;
            }
        }
        let files = self
            .with_store(Consistency::Stale, move |store, _| {
                Ok(store.uploaded(upload))
            })
            .await?;
        files
            .filter(|files| files.len() == ends.len())
            .ok_or_else(|| {
                ErrorKind::Unavailable
                    .because("the uploaded rows are no longer available; try again")
            })
    }

    pub(crate) async fn commit(&self, transaction: Transaction) -> Result<Done> {
        let bytes = postcard::to_vec(&transaction).expect("transactions encode");
        if bytes.len() <= self.chunk_bytes() {
            return self.propose(&Command::Commit(transaction)).await;
        }
        let upload = self.draw();
        for (number, chunk) in bytes.chunks(self.chunk_bytes()).enumerate() {
            self.send(&Command::Upload {
                upload,
                offset: (number * self.chunk_bytes()) as u64,
                bytes: chunk.to_vec(),
                ends_file: false,
            })
            .await?;
        }
        self.propose(&Command::CommitUploaded(upload)).await
    }
}
