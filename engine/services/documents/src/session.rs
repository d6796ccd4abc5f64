//! A WebSocket connection. It has one document, named in its URL, or for Hocuspocus any number, named in each message.

use crate::{
    Rooms,
    access::Access,
    api::to_problem,
    command::{MAX_DOCUMENT_BYTES, check_name},
    member::{Durability, Member, Outgoing, Queue},
    protocol::{AUTH, AUTHENTICATED, CLOSE, Close, DENIED, TOKEN, message},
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
/// The maximum size of a message before a client is authenticated, and of all that it sends for documents that it has not opened.
const MAX_EARLY_BYTES: usize = 1 << 20;
/// The maximum size of a message: an update and its header.
const MAX_MESSAGE_BYTES: usize = MAX_DOCUMENT_BYTES + 4096;

/// A document that is open on a socket.
struct Subscription {
    member: u64,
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
    let own = call
        .head
        .uri
        .query()
        .unwrap_or_default()
        .split('&')
        .filter(|part| part.starts_with("w=") || part.starts_with("token="));
    let mut query = Query::parse(Some(&Vec::from_iter(own).join("&")))?;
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
                session.join(name, access, credential, None).await;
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
                    match self.socket.send(message).await {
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
        }
    }

    /// Returns the bytes before each message of a document.
    fn prefix(&self, name: &str) -> Bytes {
        match self.only_document {
            Some(_) => Bytes::new(),
            None => message(&[], name.as_bytes()),
        }
    }

    fn send(&self, name: &str, kind: &[u64], text: &str) {
        self.queue.push(
            [self.prefix(name), message(kind, text.as_bytes())]
                .concat()
                .into(),
        );
    }

    async fn join(
        &mut self,
        name: String,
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
                self.prefix(&name),
                access.clone(),
                self.durability,
            );
            let (room, (joined, has_joined)) = (self.rooms.enter(&name), oneshot::channel());
            if room.send(Event::Join(id, member, joined)).await.is_ok() && has_joined.await.is_ok()
            {
                self.documents.insert(
                    name,
                    Subscription {
                        member: id,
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
        if let Some((name, _)) = closed {
            self.send(&name, &[CLOSE], close.1);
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
        let name = reader.text()?;
        let body = bytes.slice_ref(reader.0);
        match (reader.number()?, self.documents.get(name)) {
            (AUTH, _) if reader.number()? == TOKEN => self.authenticate(name, reader.text()?).await,
            (CLOSE, _) => {
                if let Some(subscription) = self.documents.remove(name) {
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
                    .map(|(name, body)| 1024 + name.len() + body.len())
                    .sum();
                if bytes + name.len() + body.len() <= MAX_EARLY_BYTES {
                    self.early
                        .push((name.to_owned(), Bytes::copy_from_slice(&body)));
                }
                Ok(())
            }
        }
    }

    /// Opens a document for a client of Hocuspocus, or renews its token.
    async fn authenticate(&mut self, name: &str, token: &str) -> Result<(), Close> {
        let early = Vec::from_iter(self.early.extract_if(.., |(other, _)| other == name));
        if let Some(subscription) = self.documents.remove(name) {
            subscription.leave().await;
        }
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
                    self.send(name, &[AUTH, DENIED], &problem.detail);
                    return Ok(());
                }
            };

        let admitted = self.rooms.backend().listeners.admit();
        let mut slot = Some(admitted.map_err(|_| Close::OVERLOADED)?);
        if let Some(first) = slot.take_if(|_| self.documents.is_empty()) {
            self.slot = first;
        }
        self.send(
            name,
            &[AUTH, AUTHENTICATED],
            if access.may_write {
                "read-write"
            } else {
                "readonly"
            },
        );
        self.join(name.to_owned(), access, credential, slot).await;
        for (_, body) in early {
            self.documents
                .get(name)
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
        for (name, subscription) in &self.documents {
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
