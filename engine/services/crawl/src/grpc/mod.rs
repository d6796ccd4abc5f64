//! The URLFrontier gRPC interface, used by StormCrawler and other clients. This file contains the mutating calls.

mod messages {
    include!("../../proto/urlfrontier.rs");
}
mod reads;

use crate::{
    Command, CrawlHandle, Done,
    api::WRITES,
    foreign::{self, Call, ForeignReply, Item, Setting, Take},
    millis,
};
use futures_util::{Stream, StreamExt, TryFutureExt, stream};
use holdfast_api::{
    Consistency, Problem,
    budget::admit_write,
    grpc::{self, GrpcServices, Requests},
    table::Access,
};
use holdfast_planted::planted;
use holdfast_tables::{Reader, SqlError};
use http::{Request, Response};
use messages::*;
use prost::Message;
use std::sync::Arc;
use tonic::{Status, body::Body};

/// The crawl id for calls that do not specify one.
const DEFAULT: &str = "DEFAULT";
/// The default lease duration of a URL, in seconds.
const LEASE: u32 = 30;
/// The maximum sizes in bytes of a key or crawl id, of a URL, and of a URL's metadata.
const BYTES: (usize, usize, usize) = (255, 8 << 10, 64 << 10);
/// The maximum numbers of single URLs and of batches to read from a stream at once.
const MESSAGES: (usize, usize) = (4096, 32);
/// The maximum size of a command, in bytes.
const COMMAND_BYTES: usize = 512 << 10;
/// The status codes of an acknowledgement.
const OK: i32 = 0;
const SKIPPED: i32 = 1;
const FAIL: i32 = 2;

/// Adds the URLFrontier service to a node's gRPC services. `nodes` returns the names of the cluster members.
#[must_use]
pub fn with_frontier(
    services: GrpcServices,
    handle: &CrawlHandle,
    nodes: impl Fn() -> Vec<String> + Send + Sync + 'static,
) -> GrpcServices {
    let frontier = Frontier {
        handle: handle.clone(),
        nodes: Arc::new(nodes),
    };
    services.with_calls(
        "urlfrontier.URLFrontier",
        Access::Scope(WRITES),
        move |request| Box::pin(frontier.clone().handle(request)),
    )
}

#[derive(Clone)]
struct Frontier {
    handle: CrawlHandle,
    nodes: Arc<dyn Fn() -> Vec<String> + Send + Sync>,
}

fn crawl_of(name: String) -> String {
    if name.is_empty() {
        DEFAULT.to_owned()
    } else {
        name
    }
}

/// Returns the key of a URL's queue: the client's key if given, otherwise the URL's host.
fn key_of(key: String, url: &str) -> Option<String> {
    let host = || Some(url::Url::parse(url).ok()?.host_str()?.to_owned());
    Some(key)
        .filter(|key| !key.is_empty())
        .or_else(host)
        .filter(|key| key.len() <= BYTES.0)
}

fn in_millis(seconds: impl Into<u64>) -> i64 {
    seconds.into().saturating_mul(1000).min(i64::MAX as u64 / 2) as i64
}

/// Converts a URL to a log item. Returns `None` if it is invalid or too large to store.
fn item(info: Info, refetch: Option<u64>) -> Option<Item> {
    let item = Item {
        key: key_of(info.key, &info.url)?,
        crawl: crawl_of(info.crawl),
        url: info.url,
        metadata: Metadata {
            metadata: info.metadata,
        }
        .encode_to_vec()
        .into(),
        refetch: refetch.map(in_millis),
    };
    let fits = item.crawl.len() <= BYTES.0
        && (1..=BYTES.1).contains(&item.url.len())
        && item.metadata.len() <= BYTES.2;
    fits.then_some(item)
}

fn info(crawl: &str, key: &str, url: String, metadata: &[u8]) -> Info {
    let metadata = Metadata::decode(metadata).unwrap_or_default().metadata;
    Info {
        url,
        key: key.to_owned(),
        metadata,
        crawl: crawl.to_owned(),
    }
}

async fn unary<Q, A, W>(call: grpc::Call, handler: impl FnOnce(Q) -> W) -> Response<Body>
where
    Q: Message + Default,
    A: Message,
    W: Future<Output = Result<A, Problem>>,
{
    call.unary(|request| handler(request).map_err(|problem| grpc::status(&problem)))
        .await
}

async fn listed<Q, A, W>(call: grpc::Call, handler: impl FnOnce(Q) -> W) -> Response<Body>
where
    Q: Message + Default,
    A: Message + 'static,
    W: Future<Output = Result<Vec<A>, Problem>>,
{
    call.stream(|request| {
        handler(request)
            .map_ok(|replies| stream::iter(replies).map(Ok))
            .map_err(|problem| grpc::status(&problem))
    })
    .await
}

impl Frontier {
    async fn handle(self, request: Request<Body>) -> Response<Body> {
        let frontier = &self;
        let (head, body) = request.into_parts();
        let call = grpc::Call::new(body);
        match grpc::method(&head.uri) {
            "PutURLs" => call.duplex(|items| frontier.acknowledge(items, MESSAGES.0, of_item)),
            "PutDiscovered" => {
                call.duplex(|batches| frontier.acknowledge(batches, MESSAGES.1, of_batch))
            }
            "GetURLs" => listed(call, |message| frontier.take(message)).await,
            "ListURLs" => listed(call, |message| frontier.list_urls(message)).await,
            "ListCrawls" => unary(call, |_: Nothing| frontier.list_crawls()).await,
            "ListQueues" => unary(call, |message| frontier.list_queues(message)).await,
            "GetStats" => unary(call, |message| frontier.stats(message)).await,
            "GetActive" => unary(call, |_: Nothing| frontier.is_active()).await,
            "GetURLStatus" => unary(call, |message| frontier.status(message)).await,
            "CountURLs" => unary(call, |message| frontier.count(message)).await,
            "PurgeURLs" => unary(call, |message| frontier.purge(message)).await,
            "ListNodes" => {
                unary(call, |_: Nothing| async move {
                    Ok(Texts {
                        values: (frontier.nodes)(),
                    })
                })
                .await
            }
            "DeleteCrawl" => unary(call, |message| frontier.delete_crawl(message)).await,
            "DeleteQueue" => unary(call, |message| frontier.delete_queue(message)).await,
            "SetActive" => unary(call, |message| frontier.set_active(message)).await,
            "BlockQueueUntil" => unary(call, |message| frontier.block(message)).await,
            "SetDelay" => unary(call, |message| frontier.set_delay(message)).await,
            "SetCrawlLimit" => unary(call, |message| frontier.set_limit(message)).await,
            "SetLogLevel" => {
                Status::unimplemented("set the log level with `engine serve --log`").into_http()
            }
            _ => Status::unimplemented("unknown method").into_http(),
        }
    }

    async fn call(&self, call: Call) -> Result<ForeignReply, Problem> {
        match self
            .handle
            .propose(None, &Command::Foreign(call))
            .await?
            .outcome
        {
            Done::Foreign(response) => Ok(response),
            _ => Ok(ForeignReply::Nothing),
        }
    }

    async fn read<T: Default + Send + 'static>(
        &self,
        read: impl FnOnce(Reader<'_>) -> Result<T, SqlError> + Clone + Send + 'static,
    ) -> Result<T, Problem> {
        self.handle.read(Consistency::Linearizable, read).await
    }

    fn now(&self) -> i64 {
        millis(self.handle.backend.host.unix_time())
    }

    async fn done(&self, call: Call) -> Result<Nothing, Problem> {
        self.call(call).await.map(|_| Nothing {})
    }

    /// Rejects a change with `local` set in a multi-node cluster, since every change applies to all nodes.
    fn check_local(&self, local: bool) -> Result<(), Problem> {
        if local && (self.nodes)().len() > 1 {
            return Err(Problem::bad_request(
                "`local` is not supported for changes: all nodes share one frontier; omit it to change the whole cluster",
            ));
        }
        Ok(())
    }

    async fn delete_crawl(&self, Text { value, local }: Text) -> Result<Count, Problem> {
        self.check_local(local)?;
        self.remove(Call::DeleteCrawl(crawl_of(value))).await
    }

    async fn delete_queue(
        &self,
        QueueName { key, crawl, local }: QueueName,
    ) -> Result<Count, Problem> {
        self.check_local(local)?;
        let crawl = crawl_of(crawl);
        self.remove(Call::DeleteQueue { crawl, key }).await
    }

    async fn set_active(&self, Flag { state, local }: Flag) -> Result<Nothing, Problem> {
        self.check_local(local)?;
        self.done(Call::SetActive(state)).await
    }

    async fn block(&self, request: Block) -> Result<Nothing, Problem> {
        self.check_local(request.local)?;
        let setting = Setting::BlockedUntil(in_millis(request.time));
        self.set(request.crawl, request.key, setting).await
    }

    async fn set_limit(&self, request: QueueLimit) -> Result<Nothing, Problem> {
        self.check_local(request.local)?;
        let setting = Setting::Limit(request.limit.into());
        self.set(request.crawl, request.key, setting).await
    }

    async fn set_delay(&self, request: QueueDelay) -> Result<Nothing, Problem> {
        self.check_local(request.local)?;
        let delay = in_millis(request.seconds);
        if !request.key.is_empty() {
            return self
                .set(request.crawl, request.key, Setting::Delay(delay))
                .await;
        }

        let crawl = crawl_of(request.crawl);
        if crawl != DEFAULT {
            return Err(Problem::bad_request(format!(
                "`crawlID` `{crawl:.100}` needs a `key`: the default delay applies to all crawls; omit `crawlID` to set it"
            )));
        }
        self.done(Call::SetDefaultDelay(delay)).await
    }

    async fn set(&self, crawl: String, key: String, setting: Setting) -> Result<Nothing, Problem> {
        if key.is_empty() || key.len().max(crawl.len()) > BYTES.0 {
            return Err(Problem::bad_request(
                "a queue key must be 1 to 255 bytes long, and a crawl ID at most 255 bytes",
            ));
        }
        let crawl = crawl_of(crawl);
        self.done(Call::Set {
            crawl,
            key,
            setting,
        })
        .await
    }

    async fn remove(&self, call: Call) -> Result<Count, Problem> {
        match self.call(call).await? {
            ForeignReply::Removed(value, _) => Ok(Count { value }),
            _ => Ok(Count::default()),
        }
    }

    async fn purge(&self, request: Purge) -> Result<Count, Problem> {
        let crawl = crawl_of(request.crawl);
        let age = i64::from(request.days) * 86_400_000;
        let mut queues = reads::Walk::new(&crawl, request.key);
        let mut value = 0;
        while let Some(queue) = queues.next(self).await? {
            let mut next = Some(String::new());
            while let Some(after) = next.take() {
                let call = Call::Purge {
                    crawl: crawl.clone(),
                    key: queue.key.clone(),
                    after,
                    age,
                };
                if let ForeignReply::Removed(count, last) = self.call(call).await? {
                    (value, next) = (value + count, last);
                }
            }
        }
        Ok(Count { value })
    }

    async fn take(&self, request: Wanted) -> Result<Vec<Info>, Problem> {
        let bound = |limit: u32| {
            if limit == 0 {
                usize::MAX
            } else {
                limit as usize
            }
        };
        let mut take = Take {
            crawl: request.any_crawl.is_none().then(|| crawl_of(request.crawl)),
            key: Some(request.key).filter(|key| !key.is_empty()),
            queues: bound(request.queues),
            urls_per_queue: bound(request.urls_per_queue),
            lease: in_millis(if request.lease == 0 {
                LEASE
            } else {
                request.lease
            }),
        };
        if planted!("frontier-lease-omitted") {
            take.lease = 0;
        }
        // Clients poll constantly, so avoid writing to the log while no URL is ready.
        let looked = take.clone();
        let now = self.now();
        if self
            .read(move |reader| foreign::ripe(reader, &looked, now, 1))
            .await?
            .is_empty()
        {
            return Ok(Vec::new());
        }
        match self.call(Call::Take(take)).await? {
            ForeignReply::Taken(all) => Ok(all
                .into_iter()
                .map(|item| info(&item.crawl, &item.key, item.url, &item.metadata))
                .collect()),
            _ => Ok(Vec::new()),
        }
    }

    /// Stores the URLs of all received messages, and acknowledges each message once its URLs are durable. The stream is
    /// not read in the meantime, which applies backpressure to the client.
    fn acknowledge<Q: Message + Default + 'static, A: Send + 'static>(
        &self,
        messages: Requests<Q>,
        limit: usize,
        open: fn(Q) -> Opened<A>,
    ) -> impl Stream<Item = Result<A, Status>> + Send + use<Q, A> {
        let frontier = self.clone();
        let stored = messages.ready_chunks(limit).then(move |messages| {
            let frontier = frontier.clone();
            async move {
                let mut opened: Vec<_> = messages
                    .into_iter()
                    .map(|message| message.map(open))
                    .collect();
                let items = opened
                    .iter_mut()
                    .flatten()
                    .flat_map(|opened| &mut opened.items);
                let items = items.map(Option::take).collect();
                let mut statuses = frontier.put(items).await.into_iter();
                let mut ack = |opened: Opened<A>| {
                    (opened.ack)(
                        opened.id,
                        statuses.by_ref().take(opened.items.len()).collect(),
                    )
                };
                stream::iter(
                    opened
                        .into_iter()
                        .map(|opened| opened.map(&mut ack))
                        .collect::<Vec<_>>(),
                )
            }
        });
        stored.flatten()
    }

    /// Returns a status for each item.
    async fn put(&self, items: Vec<Option<Item>>) -> Vec<i32> {
        let mut statuses = vec![SKIPPED; items.len()];
        let mut items = items
            .into_iter()
            .enumerate()
            .filter_map(|(index, item)| Some((index, item?)))
            .peekable();
        while items.peek().is_some() {
            let mut indexes = Vec::new();
            let mut batch = Vec::new();
            let mut bytes = 0;
            while let Some((index, item)) = items.next_if(|_| bytes < COMMAND_BYTES) {
                bytes +=
                    item.crawl.len() + item.key.len() + item.url.len() + item.metadata.len() + 8;
                indexes.push(index);
                batch.push(item);
            }
            let put = async {
                admit_write(&self.handle.backend.host, "crawl", bytes as u64).await?;
                self.call(Call::Put(batch)).await
            };
            let stored = match put.await {
                Ok(ForeignReply::Put(stored)) => stored,
                _ => Vec::new(),
            };
            for (at, index) in indexes.into_iter().enumerate() {
                statuses[index] = stored
                    .get(at)
                    .map_or(FAIL, |is_stored| if *is_stored { OK } else { SKIPPED });
            }
        }
        statuses
    }
}

/// The URLs of a message, and the function that builds its acknowledgement.
struct Opened<A> {
    id: String,
    items: Vec<Option<Item>>,
    ack: fn(String, Vec<i32>) -> A,
}

fn of_item(message: UrlItem) -> Opened<Ack> {
    let (info, refetch) = match (message.known, message.discovered) {
        (Some(known), _) => (known.info, Some(known.refetch)),
        (_, discovered) => (discovered.and_then(|discovered| discovered.info), None),
    };
    let info = info.unwrap_or_default();
    let id = if message.id.is_empty() {
        info.url.clone()
    } else {
        message.id
    };
    Opened {
        id,
        items: vec![item(info, refetch)],
        ack: |id, statuses| Ack {
            id,
            status: statuses[0],
        },
    }
}

fn of_batch(batch: Batch) -> Opened<BatchAck> {
    let items = batch
        .items
        .into_iter()
        .map(|info| item(info, None))
        .collect();
    Opened {
        id: batch.id,
        items,
        ack: |id, statuses| BatchAck { id, statuses },
    }
}
