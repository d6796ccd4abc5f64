//! The leader's tasks that follow the change feed: automatic versions, the webhook and the search index. Each has a cursor in the
//! tables, and processes every change at least once.

use crate::{
    Rooms, content,
    extended::{Extended, ExtendedCommand},
    feed::{self, ChangesReply},
    store,
};
use holdfast_api::{Consistency, Problem, rfc3339};
use holdfast_host::BoxFuture;
use holdfast_http::{Client, webhook};
use holdfast_replica::tasks::{Next, Task, TaskError, TaskResult};
use serde_json::json;
use std::sync::Arc;

/// The maximum size of a document's text in the search index. Escaped, it still fits into a command.
const MAX_INDEXED_BYTES: usize = 256 << 10;

/// A search service.
pub trait SearchIndex: Send + Sync {
    /// Stores JSON documents under their ids, and deletes those without a source.
    fn write<'a>(
        &'a self,
        index: &'a str,
        documents: Vec<(String, Option<String>)>,
    ) -> BoxFuture<'a, Result<(), String>>;
}

pub(crate) enum Sink {
    Versions {
        max_versions: u32,
    },
    Webhook {
        client: Client,
        url: String,
        secret: String,
    },
    Search {
        service: Arc<dyn SearchIndex>,
        index: String,
    },
}

pub(crate) struct Consumer {
    pub rooms: Rooms,
    pub sink: Sink,
}

impl Task for Consumer {
    fn run(&mut self) -> BoxFuture<'_, TaskResult> {
        Box::pin(async {
            let backend = self.rooms.backend();
            let consumer = match &self.sink {
                Sink::Versions { .. } => "versions".to_owned(),
                Sink::Webhook { .. } => "webhook".to_owned(),
                Sink::Search { index, .. } => format!("search/{index}"),
            };
            let name = consumer.clone();
            let offset = feed::offset(&self.rooms);
            let read = backend.read_tables(Consistency::Stale, move |reader| {
                let sql = "SELECT number FROM document_cursors WHERE consumer = ?1";
                let after = reader.first(sql, [name], |row| row.get(0))?.unwrap_or(0);
                let offset = offset(reader)?;
                let page = feed::read(reader, offset, after)?;
                Ok((offset, after, page, store::last(reader)?))
            });
            let (offset, after, page, last) = read.await.map_err(detail)?;
            if page.changes.is_empty() {
                return Ok(Next::Idle);
            }
            self.rooms
                .journal()
                .require_active()
                .await
                .map_err(detail)?;

            self.process(offset + after.cast_unsigned(), &page).await?;
            let number = (page.position - offset).cast_signed();
            backend
                .tables
                .propose::<Extended>(None, &ExtendedCommand::Advance { consumer, number })
                .await?;
            Ok(if number < last { Next::Now } else { Next::Idle })
        })
    }
}

fn detail(problem: Problem) -> String {
    problem.detail
}

impl Consumer {
    async fn process(&self, after: u64, page: &ChangesReply) -> Result<(), TaskError> {
        let backend = self.rooms.backend();
        match &self.sink {
            Sink::Versions { max_versions } => {
                for change in page.changes.iter().filter(|change| !change.is_deleted) {
                    let command = ExtendedCommand::KeepAutomatic {
                        name: change.name.clone(),
                        max_versions: *max_versions,
                    };
                    backend.tables.propose::<Extended>(None, &command).await?;
                }
            }
            Sink::Webhook {
                client,
                url,
                secret,
            } => {
                let event = json!({"type": "documents.changed", "timestamp": rfc3339(backend.host.unix_time()), "data": page});
                let id = format!("documents-{after}-{}", page.position);
                let request = webhook::request(client, url, secret, &id, &event.to_string());
                webhook::send(client, &request.ok_or("documents.webhook_url is invalid")?).await?;
            }
            Sink::Search { service, index } => {
                let mut sources = Vec::new();
                for change in &page.changes {
                    sources.push((
                        change.name.clone(),
                        self.source(change.name.clone()).await.map_err(detail)?,
                    ));
                }
                service.write(index, sources).await?;
            }
        }
        Ok(())
    }

    /// Returns the JSON to index for a document, or `None` if it does not exist.
    async fn source(&self, name: String) -> Result<Option<String>, Problem> {
        let backend = self.rooms.backend();
        let key = name.clone();
        let Some(encoded) = backend
            .read_tables(Consistency::Stale, move |reader| store::read(reader, &key))
            .await?
        else {
            return Ok(None);
        };
        let source = backend.host.blocking(move |_| {
            let mut text = content::plain_text(&encoded.decode());
            text.truncate(text.floor_char_boundary(MAX_INDEXED_BYTES));
            json!({"name": name, "text": text}).to_string()
        });
        Ok(Some(source.await))
    }
}
