//! Loads a document for a request, within the node's memory budget.

use crate::{service, versions};
use holdfast_api::{Consistency, Problem, RequestContext};
use holdfast_crdt::Document;
use holdfast_tables::Reader;

/// The memory that a request needs per stored byte: for the decoded document and its JSON.
pub(crate) const DECODED: u64 = 10;
/// The same if it also builds trees of values. Small records cost the most.
pub(crate) const AS_VALUES: u64 = 100;
/// The same for each side of a comparison, which is mostly made of texts.
pub(crate) const COMPARED: u64 = 30;
/// A larger document is read only after its memory is reserved.
const SMALL_BYTES: usize = 256 << 10;

/// The document that a request needs.
#[derive(Clone)]
pub(crate) struct Wanted {
    pub name: String,
    /// `None` for the current state.
    pub version: Option<String>,
    pub consistency: Consistency,
}

impl Wanted {
    /// Loads the document, and reserves `factor` times its stored size.
    pub async fn load(
        self,
        asked: &RequestContext<'_>,
        factor: u64,
    ) -> Result<Option<Document>, Problem> {
        let mut reserved = 0;
        loop {
            let Wanted {
                name,
                version,
                consistency,
            } = self.clone();
            // The inner error is the size of a document that needs a reservation first.
            let read = move |reader: Reader<'_>| {
                let size = match &version {
                    Some(version) => versions::size(reader, &name, version)?,
                    None => service::size(reader, &name)?,
                };
                Ok(match &version {
                    _ if size > reserved + SMALL_BYTES => Err(size),
                    Some(version) => Ok(versions::read_encoded(reader, &name, version)?),
                    None => Ok(service::read_encoded(reader, &name)?),
                })
            };
            let found = asked.backend.read_tables(consistency, read).await?;
            let size = found.as_ref().map_or_else(
                |size| *size,
                |found| found.as_ref().map_or(0, service::Encoded::bytes),
            );
            asked
                .reserve(size.saturating_sub(reserved) as u64 * factor)
                .await?;
            reserved = size;
            if let Ok(encoded) = found {
                return Ok(encoded.map(service::Encoded::decode));
            }
        }
    }
}
