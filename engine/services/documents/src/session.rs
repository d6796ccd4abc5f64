//! A WebSocket connection. It has one document, named in its URL, or for Hocuspocus any number, named in each message.
//!
//! Hocuspocus' messages begin with a *routing key*: the document's name and, with `sessionAwareness`, a zero byte and the id of
//! the provider, so that several on one socket can open the same document.

use crate::{
    Rooms,
    access::Access,
    command::{MAX_DOCUMENT_BYTES, MAX_NAME_BYTES, check_name},
    member::{Durability, Member, Outgoing, Queue},
    problem::to_problem,
    protocol::{AUTH, AUTHENTICATED, CLOSE, Close, DENIED, Parts, STEP_1, SYNC, TOKEN, message},
    room::Event,
};
use bytes::Bytes;
use holdfast_api::{
    Listener, Problem, ProblemKind, Query, ReplyBody, Socket, auth::Identity, table::Call,
};
use holdfast_crdt::Reader;
use holdfast_host::race::{First, first};
use holdfast_journal::Quorum;
use http::Response;
use std::{collections::BTreeMap, pin::pin, time::Duration};
use tokio::sync::{mpsc, oneshot};

/// The interval at which credentials are checked again. A socket without a document is closed after two.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// The time for which a client may take to confirm a close frame.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);
/// The maximum size of a message before a client is authenticated, and of all that it sends for documents that it has not opened.
const MAX_EARLY_BYTES: usize = 1 << 20;
/// The maximum size of a message: an update and its header.
const MAX_MESSAGE_BYTES: usize = MAX_DOCUMENT_BYTES + 4096;

/// A document that is open on a socket.
struct Subscription {
    name: String,
    member: u64,
    may_write: bool,
    room: mpsc::Sender<Event>,
    /// The credential to check again. The dispatcher checks the one in the request's headers.
    credential: Option<String>,
    /// The socket's own slot covers its first document.
    _slot: Option<Listener>,
}

struct Session {
    rooms: Rooms,
    socket: Socket,
    /// The socket's slot among the node's streams or, until its first document, among unauthenticated sockets.
    slot: Listener,
    queue: Queue,
    durability: Durability,
    /// The identity in the request's headers.
    identity: Option<Identity>,
    /// The credential in the request's query, or an empty one.
    credential: String,
    /// The document in the URL.
    only_document: Option<String>,
    /// By routing key, or by the name in the URL.
    documents: BTreeMap<String, Subscription>,
    /// The messages that Hocuspocus' client has sent while it was still waiting for a token.
    early: Vec<(String, Bytes)>,
}

/// Responds to a WebSocket upgrade for one document or, without a name, for Hocuspocus.
pub(crate) async fn upgrade(
    call: Call<'_>,
    name: Option<String>,
) -> Result<Response<ReplyBody>, Problem> {
    let rooms = Rooms::of(call.parts).clone();
    // Applications add parameters of their own to a provider's URL.
    let known_pairs = call
        .head
        .uri
        .query()
        .unwrap_or_default()
        .split('&')
        .filter(|part| part.starts_with("w=") || part.starts_with("token="));
    let mut query = Query::parse(Some(&Vec::from_iter(known_pairs).join("&")))?;
    let credential = query.text("token")?.unwrap_or_default();
    let durability = match Quorum::of_query(&mut query)? {
        Quorum::Nodes(1) => Durability::ThisNode,
        Quorum::Majority => Durability::Majority,
        _ => {
            return Err(Problem::bad_request(
                "query parameter `w` of a WebSocket must be 1 or quorum",
            ));
        }
    };

    let identity = call.identity;
    let mut document = None;
    if let Some(name) = &name {
        document = Some(authorize(&rooms, identity.as_ref(), &credential, name).await?);
    }
    // A client of Hocuspocus is not authenticated yet, so it must not crowd out others.
    let slot = match name {
        Some(_) => call.backend.listeners.admit()?,
        None => rooms.unauthenticated().admit()?,
    };
    Ok(Response::new(ReplyBody::Socket(Box::new(move |socket| {
        Box::pin(async move {
            let (queue, outgoing) = Queue::new();
            let mut session = Session {
                rooms,
                socket,
                slot,
                queue,
                durability,
                identity,
                credential,
                only_document: name.clone(),
                documents: BTreeMap::new(),
                early: Vec::new(),
            };
            session.socket.limit_messages(
                MAX_EARLY_BYTES,
                Close::UNAUTHORIZED.0,
                Close::UNAUTHORIZED.1,
            );
            if let Some((name, (access, credential))) = name.zip(document) {
                session.join(&name, &name, access, credential, None).await;
            }
            session.run(outgoing).await;
        })
    }))))
}

/// Returns a client's access to a document, and the credential that must be checked again. An identity takes precedence.
async fn authorize(
    rooms: &Rooms,
    identity: Option<&Identity>,
    credential: &str,
    name: &str,
) -> Result<(Access, Option<String>), Problem> {
    let authorized = match identity {
        Some(identity) => (Access::of_identity(identity, name)?, None),
        None => {
            let access = Access::of_credential(rooms, credential, name).await?;
            (access, Some(credential.to_owned()))
        }
    };
    check_name(name).map_err(to_problem)?;
    Ok(authorized)
}

impl Session {
    async fn run(mut self, mut outgoing: mpsc::UnboundedReceiver<Outgoing>) {
        let host = self.rooms.backend().host.clone();
        let mut check = host.sleep(2 * CHECK_INTERVAL);
        let close = loop {
            let event = {
                // The socket's future has several kilobytes, which `first` would copy for every message.
                let incoming = pin!(self.socket.next());
                first(&mut check, first(outgoing.recv(), incoming)).await
            };
            let result = match event {
                First::One(()) => {
                    check = host.sleep(CHECK_INTERVAL);
                    self.check_credentials().await
                }
                First::Other(First::One(Some(Outgoing::Message(message))))
                    if self.queue.pop(&message) =>
                {
                    match self
                        .socket
                        .send_with_prefix(&message.head, message.body)
                        .await
                    {
                        Ok(()) => Ok(()),
                        Err(_) => break None,
                    }
                }
                First::Other(First::One(Some(Outgoing::Close(member, close)))) => {
                    self.closed(member, close)
                }
                First::Other(First::One(_)) => Err(Close::OVERLOADED),
                First::Other(First::Other(Some(message))) => self.receive(message).await,
                First::Other(First::Other(None)) => break None,
            };
            if let Err(close) = result {
                break Some(close);
            }
        };

        for subscription in std::mem::take(&mut self.documents).into_values() {
            subscription.leave().await;
        }
        if let Some(Close(code, reason)) = close {
            self.socket.close(code, reason).await;
            // Closing with unread messages would reset the connection, and the client would not see the code.
            let client_closed = async { while self.socket.next().await.is_some() {} };
            let _ = host.timeout(CLOSE_TIMEOUT, client_closed).await;
        }
    }

    /// Returns the bytes before each message of a document.
    fn prefix(&self, key: &str) -> Bytes {
        match self.only_document {
            Some(_) => Bytes::new(),
            None => message(&[], key.as_bytes()),
        }
    }

    fn send(&self, key: &str, kind: &[u64], text: &str) {
        self.queue.push(Parts {
            head: self.prefix(key),
            body: message(kind, text.as_bytes()),
        });
    }

    fn send_scope(&self, key: &str, access: &Access) {
        let scope = if access.may_write {
            "read-write"
        } else {
            "readonly"
        };
        self.send(key, &[AUTH, AUTHENTICATED], scope);
    }

    async fn join(
        &mut self,
        key: &str,
        name: &str,
        access: Access,
        credential: Option<String>,
        slot: Option<Listener>,
    ) {
        self.socket
            .limit_messages(MAX_MESSAGE_BYTES, Close::TOO_LARGE.0, Close::TOO_LARGE.1);
        let id = self.rooms.new_member_id();
        // The room may be closing.
        while !self.rooms.backend().listeners.are_closing() {
            let member = Member::new(
                id,
                self.queue.clone(),
                self.prefix(key),
                access.clone(),
                self.durability,
            );
            let room = self.rooms.enter(name);
            let (joined, has_joined) = oneshot::channel();
            if room.send(Event::Join(id, member, joined)).await.is_ok() && has_joined.await.is_ok()
            {
                self.documents.insert(
                    key.to_owned(),
                    Subscription {
                        name: name.to_owned(),
                        member: id,
                        may_write: access.may_write,
                        room,
                        credential,
                        _slot: slot,
                    },
                );
                return;
            }
        }
    }

    /// Handles the end of a membership. A client of Hocuspocus keeps its other documents, unless it should reconnect.
    fn closed(&mut self, member: u64, close: Close) -> Result<(), Close> {
        if self.only_document.is_some() || !close.is_final() {
            return Err(close);
        }
        let closed = self
            .documents
            .extract_if(.., |_, subscription| subscription.member == member)
            .next();
        if let Some((key, _)) = closed {
            self.send(&key, &[CLOSE], close.1);
        }
        Ok(())
    }

    async fn receive(&mut self, bytes: Bytes) -> Result<(), Close> {
        if let Some(name) = &self.only_document {
            return self
                .documents
                .get(name)
                .ok_or(Close::REOPENING)?
                .forward(bytes)
                .await;
        }

        let mut reader = Reader(&bytes);
        let key = reader.text()?;
        let body = bytes.slice_ref(reader.0);
        match (reader.number()?, self.documents.get(key)) {
            (AUTH, _) if reader.number()? == TOKEN => self.authenticate(key, reader.text()?).await,
            (CLOSE, _) => {
                if let Some(subscription) = self.documents.remove(key) {
                    subscription.leave().await;
                }
                Ok(())
            }
            (_, Some(subscription)) => subscription.forward(body).await,
            (_, None) => {
                // The sync that follows authentication covers the messages that are dropped.
                let bytes: usize = self
                    .early
                    .iter()
                    .map(|(key, body)| 1024 + key.len() + body.len())
                    .sum();
                if bytes + key.len() + body.len() <= MAX_EARLY_BYTES {
                    self.early
                        .push((key.to_owned(), Bytes::copy_from_slice(&body)));
                }
                Ok(())
            }
        }
    }

    /// Opens a document for a client of Hocuspocus, or renews its token.
    async fn authenticate(&mut self, key: &str, token: &str) -> Result<(), Close> {
        let (name, provider) = key.split_once('\0').unwrap_or((key, ""));
        if provider.len() > MAX_NAME_BYTES {
            return Err(Close::MALFORMED);
        }
        let early = Vec::from_iter(self.early.extract_if(.., |(other, _)| other == key));
        let credential = if token.is_empty() {
            &self.credential
        } else {
            token
        };
        let (access, credential) =
            match authorize(&self.rooms, self.identity.as_ref(), credential, name).await {
                Ok(authorized) => authorized,
                Err(problem) if problem.kind.status().is_server_error() => {
                    return Err(Close::OVERLOADED);
                }
                Err(problem) => {
                    if let Some(subscription) = self.documents.remove(key) {
                        subscription.leave().await;
                    }
                    self.send(key, &[AUTH, DENIED], &problem.detail);
                    return Ok(());
                }
            };

        // The member stays in its room, with its pending acknowledgements and its awareness state.
        if let Some(subscription) = self.documents.get_mut(key) {
            subscription.credential = credential;
            let could_write = std::mem::replace(&mut subscription.may_write, access.may_write);
            let event = Event::Renew(subscription.member, access.clone());
            let renewed = subscription.room.send(event).await;
            if could_write != access.may_write {
                self.send_scope(key, &access);
            }
            return renewed.map_err(|_| Close::REOPENING);
        }

        let admitted = self.rooms.backend().listeners.admit();
        let mut slot = Some(admitted.map_err(|_| Close::OVERLOADED)?);
        if let Some(first) = slot.take_if(|_| self.documents.is_empty()) {
            self.slot = first;
        }
        self.send_scope(key, &access);
        self.join(key, name, access, credential, slot).await;

        // The first sync step shows whether the client's copy was deleted. The sync covers the updates before it, and the
        // client no longer counts them as unsaved.
        let mut has_synced = false;
        for (_, body) in early {
            has_synced |= body.starts_with(&[SYNC as u8, STEP_1 as u8]);
            if !has_synced && body.starts_with(&[SYNC as u8]) {
                continue;
            }
            self.documents
                .get(key)
                .ok_or(Close::REOPENING)?
                .forward(body)
                .await?;
        }
        Ok(())
    }

    async fn check_credentials(&mut self) -> Result<(), Close> {
        let is_anonymous =
            self.identity.is_none() && self.rooms.backend().authenticator.asks_for_keys();
        if self.documents.is_empty() && is_anonymous {
            return Err(Close::UNAUTHORIZED);
        }
        for subscription in self.documents.values() {
            let name = &subscription.name;
            if let Some(credential) = &subscription.credential
                && let Err(problem) = Access::of_credential(&self.rooms, credential, name).await
                && problem.kind == ProblemKind::Unauthenticated
            {
                return Err(Close::UNAUTHORIZED);
            }
        }
        Ok(())
    }
}

impl Subscription {
    async fn forward(&self, message: Bytes) -> Result<(), Close> {
        // A room that has closed has queued the reason, unless it has panicked.
        let sent = self.room.send(Event::Message(self.member, message)).await;
        sent.map_err(|_| Close::REOPENING)
    }

    async fn leave(self) {
        // A room that has closed has no members.
        let _ = self.room.send(Event::Leave(self.member)).await;
    }
}
