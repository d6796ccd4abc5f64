//! A client of TigerBeetle's protocol that checks every header, and can send invalid frames.

use super::client::{Checked, check_liveness};
use holdfast_harness::cluster::name;
use holdfast_host::{Host, Stream};
use holdfast_ledger_fast_lane::{
    frame::{Field, Frame, HEADER_BYTES, common},
    request::Request,
    sessions::{Eviction, REGISTER, RELEASE},
};
use holdfast_sim::{check::Violation, draw::SeededRng, full::World};
use std::{io, time::Duration};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// The port for TigerBeetle clients.
pub(super) const PORT: u16 = 3001;
/// The cluster's id. It is not the default, which an unset field would equal.
pub(super) const CLUSTER: u64 = 7;
/// The timeout of the first attempt. Later ones wait longer, because the network may be slow.
pub(super) const TIMEOUT: Duration = Duration::from_secs(1);
const BACKOFF: Duration = Duration::from_millis(100);

const PING: u128 = 3;
const PONG: u128 = 4;
const REQUEST: u128 = 5;
const REPLY: u128 = 8;
const EVICTION: u128 = 18;

const REQUEST_PARENT: Field = 128..144;
const REQUEST_CLIENT: Field = 160..176;
const REQUEST_SESSION: Field = 176..184;
const REQUEST_NUMBER: Field = 192..196;
const REQUEST_OPERATION: Field = 196..197;
const REPLY_REQUEST_CHECKSUM: Field = 128..144;
const REPLY_CONTEXT: Field = 160..176;
const REPLY_CLIENT: Field = 192..208;
const REPLY_OP: Field = 208..216;
const REPLY_COMMIT: Field = 216..224;
const REPLY_TIMESTAMP: Field = 224..232;
const REPLY_NUMBER: Field = 232..236;
const REPLY_OPERATION: Field = 236..237;
const EVICTION_CLIENT: Field = 128..144;
const EVICTION_REASON: Field = 255..256;
const VIEW: Field = 104..108;
const PING_TIME: Field = 144..152;
const PONG_TIME: Field = 128..136;

pub(super) struct Session {
    world: World,
    host: Host,
    node: u32,
    /// Whether a retry goes to the next node.
    fails_over: bool,
    stream: Option<Stream>,
    client: u128,
    session: u128,
    number: u128,
    context: u128,
    commit: u128,
    /// The last request and its reply, if it was a write.
    last_write: Option<(Frame, Frame)>,
}

impl Session {
    pub(super) async fn register(world: &World, host: &Host, client: u128) -> Checked<Session> {
        let mut session = Session {
            world: world.clone(),
            host: host.clone(),
            node: 0,
            fails_over: true,
            stream: None,
            client,
            session: 0,
            number: 0,
            context: 0,
            commit: 0,
            last_write: None,
        };
        let frame = session.frame(REGISTER, &[], vec![0; 256]);
        session.execute(&frame).await?;
        session.session = session.commit;
        Ok(session)
    }

    /// Sends the next request to `node` first.
    pub(super) fn prefer(&mut self, node: u32) {
        if node != self.node {
            self.node = node;
            self.stream = None;
        }
    }

    /// Sends all further requests to `node`.
    pub(super) fn pin(&mut self, node: u32) {
        self.prefer(node);
        self.fails_over = false;
    }

    /// Executes a request. Returns its timestamp and the body of its reply.
    pub(super) async fn call(&mut self, request: &Request) -> Checked<(u64, Vec<u8>)> {
        let began = self.world.now();
        let frame = self.frame(request.operation(), &[], request.body());
        let reply = self.execute(&frame).await;
        self.world.log_call(began, || match &reply {
            Ok(reply) => format!("{request} -> {}", request.0[0].summarize(&reply.body)),
            Err(_) => format!("{request} -> no valid reply"),
        });
        let reply = reply?;

        let result = (reply.get(REPLY_TIMESTAMP) as u64, reply.body.clone());
        self.last_write = request.is_write().then_some((frame, reply));
        Ok(result)
    }

    /// Sends the last write again, which must get the same reply.
    pub(super) async fn repeat(&mut self, request: &Request) -> Checked {
        let Some((frame, first)) = self.last_write.take() else {
            return Ok(());
        };
        let began = self.world.now();
        let again = self.exchange(&frame).await?;
        self.world.log_call(began, || {
            format!("the same again: {}", request.0[0].summarize(&again.body))
        });

        expect(&again, "command", common::COMMAND, REPLY)?;
        if again.body != first.body {
            let difference = request.difference(&first.body, &again.body);
            return Err(Violation::new(
                "register",
                format!("in a retry, {difference}"),
            ));
        }
        expect(&again, "commit", REPLY_COMMIT, first.get(REPLY_COMMIT))?;
        expect(
            &again,
            "timestamp",
            REPLY_TIMESTAMP,
            first.get(REPLY_TIMESTAMP),
        )
    }

    pub(super) async fn ping(&mut self, time: u64) -> Checked {
        let fields = [
            (common::RELEASE, RELEASE.into()),
            (common::CLUSTER, CLUSTER.into()),
            (common::COMMAND, PING),
            (PING_TIME, time.into()),
        ];
        let pong = self.exchange(&Frame::new(&fields, Vec::new())).await?;
        expect(&pong, "command", common::COMMAND, PONG)?;
        expect(&pong, "ping time", PONG_TIME, time.into())
    }

    /// Sends a request for which an unregistered client must be evicted.
    pub(super) async fn provoke_eviction(&mut self, rng: &mut SeededRng) -> Checked {
        // A lookup of no accounts.
        let mut lookup = vec![0xff; 12];
        lookup.extend([0, 0, 1, 0]);
        let (operation, release, body, reason) = match rng.range(0, 11) {
            0 => (REGISTER, 0x10ff, vec![0; 256], Eviction::ReleaseTooLow),
            1 => (REGISTER, 0x1200, vec![0; 256], Eviction::ReleaseTooHigh),
            2 => (REGISTER, RELEASE, vec![0; 255], Eviction::InvalidBodySize),
            3 => (
                *rng.pick(&[128, 148, 255]),
                RELEASE,
                lookup,
                Eviction::InvalidOperation,
            ),
            4 | 5 => (
                *rng.pick(&[137, 142, 147]),
                RELEASE,
                lookup,
                Eviction::InvalidBody,
            ),
            6..9 => {
                // Any other padding, number of ids or number of batches contradicts the body's length.
                lookup[*rng.pick(&[0, 11, 12, 13, 14, 15])] ^= 1;
                (140, RELEASE, lookup, Eviction::InvalidBody)
            }
            _ => (
                140,
                *rng.pick(&[0x1100, 0x11ff]),
                lookup,
                Eviction::NoSession,
            ),
        };
        let client = u128::MAX - self.client;
        let fields = [(common::RELEASE, release.into()), (REQUEST_CLIENT, client)];
        let began = self.world.now();
        let reply = self.exchange(&self.frame(operation, &fields, body)).await?;
        self.world.log_call(began, || {
            format!("operation {operation} of release {release:x}, for {reason:?}")
        });

        expect(&reply, "command", common::COMMAND, EVICTION)?;
        expect(&reply, "client", EVICTION_CLIENT, client)?;
        expect(&reply, "eviction reason", EVICTION_REASON, reason as u128)
    }

    /// Sends a registration that must get no response.
    pub(super) async fn send_invalid_frame(&mut self, rng: &mut SeededRng) -> Checked {
        let reserved = *rng.pick(&[16, 48, 116, 144, 184, 197, 255]);
        let flaws = [
            ("another cluster", common::CLUSTER, 1),
            ("no client id", REQUEST_CLIENT, 0),
            ("an unknown command", common::COMMAND, 6),
            ("an internal operation", REQUEST_OPERATION, 127),
            ("a reserved byte", reserved..reserved + 1, 1),
            ("a corrupt header", REQUEST_NUMBER, 0),
            ("a corrupt body", REQUEST_NUMBER, 0),
        ];
        let (flaw, field, value) = rng.pick(&flaws).clone();
        let fields = [(REQUEST_CLIENT, u128::MAX), (field, value)];
        let mut frame = self.frame(REGISTER, &fields, vec![0; 256]);
        frame.header[REQUEST_PARENT.start] ^= u8::from(flaw == "a corrupt header");
        frame.body[0] ^= u8::from(flaw == "a corrupt body");

        let began = self.world.now();
        let host = self.host.clone();
        let response = host.timeout(TIMEOUT / 4, self.attempt(&frame)).await;
        self.world
            .log_call(began, || format!("a frame with {flaw}"));
        if let Ok(Ok(response)) = response {
            let command = response.get(common::COMMAND);
            let message =
                format!("expected no response to a frame with {flaw}, got command {command}");
            return Err(Violation::new("refusal", message));
        }
        Ok(())
    }

    /// Builds the session's next request. `overrides` replace its fields.
    fn frame(&self, operation: u8, overrides: &[(Field, u128)], body: Vec<u8>) -> Frame {
        let fields = [
            (common::RELEASE, RELEASE.into()),
            (common::CLUSTER, CLUSTER.into()),
            (common::COMMAND, REQUEST),
            (REQUEST_PARENT, self.context),
            (REQUEST_CLIENT, self.client),
            (REQUEST_SESSION, self.session),
            (REQUEST_NUMBER, self.number),
            (REQUEST_OPERATION, operation.into()),
        ];
        Frame::new(&[&fields, overrides].concat(), body)
    }

    async fn execute(&mut self, request: &Frame) -> Checked<Frame> {
        let reply = self.exchange(request).await?;
        if reply.get(common::COMMAND) == EVICTION {
            let reason = reply.get(EVICTION_REASON);
            let meaning = if reason == Eviction::NoSession as u128 {
                " (no such session)"
            } else {
                ""
            };
            let message = format!(
                "expected a reply to request {} of client {}, got an eviction with reason {reason}{meaning}",
                self.number, self.client
            );
            return Err(Violation::new("refusal", message));
        }
        let commit = reply.get(REPLY_COMMIT);
        if commit <= self.commit {
            let message = format!("expected a log index above {}, got {commit}", self.commit);
            return Err(Violation::new("register", message));
        }
        expect(&reply, "command", common::COMMAND, REPLY)?;
        expect(
            &reply,
            "request checksum",
            REPLY_REQUEST_CHECKSUM,
            request.get(common::CHECKSUM),
        )?;
        expect(&reply, "client", REPLY_CLIENT, self.client)?;
        expect(&reply, "op", REPLY_OP, commit)?;
        expect(&reply, "request number", REPLY_NUMBER, self.number)?;
        expect(
            &reply,
            "operation",
            REPLY_OPERATION,
            request.get(REQUEST_OPERATION),
        )?;
        if reply.get(VIEW) == 0 {
            let message = "expected the view of an elected leader, got 0".to_owned();
            return Err(Violation::new("register", message));
        }

        self.number += 1;
        self.context = reply.get(REPLY_CONTEXT);
        self.commit = commit;
        Ok(reply)
    }

    /// Sends a frame until there is a response.
    async fn exchange(&mut self, frame: &Frame) -> Checked<Frame> {
        let began = self.world.now();
        let host = self.host.clone();
        let mut timeout = TIMEOUT;
        loop {
            let error = match host.timeout(timeout, self.attempt(frame)).await {
                Ok(Ok(response)) if response.is_intact() => {
                    expect(
                        &response,
                        "release",
                        common::RELEASE,
                        frame.get(common::RELEASE),
                    )?;
                    expect(&response, "cluster", common::CLUSTER, CLUSTER.into())?;
                    return Ok(response);
                }
                Ok(Ok(_)) => {
                    return Err(Violation::new(
                        "register",
                        "expected a valid checksum, got a corrupt frame".to_owned(),
                    ));
                }
                Ok(Err(error)) => error.to_string(),
                Err(_) => {
                    timeout = (timeout + TIMEOUT / 4).min(5 * TIMEOUT);
                    "a timeout".to_owned()
                }
            };
            check_liveness(
                &self.world,
                began,
                &format!("{error} on a TigerBeetle connection"),
            )?;
            self.world.mark("request-retried");
            self.node = (self.node + u32::from(self.fails_over)) % self.world.plan().nodes;
            host.sleep(BACKOFF).await;
        }
    }

    /// Sends a frame and reads the response. The connection is kept only if that succeeds.
    async fn attempt(&mut self, frame: &Frame) -> io::Result<Frame> {
        let mut stream = match self.stream.take() {
            Some(stream) => stream,
            None => {
                let addresses = self.host.network.resolve(&name(self.node), PORT).await?;
                let address = addresses.first().ok_or(io::ErrorKind::NotFound)?;
                self.host.network.connect(*address).await?
            }
        };
        stream.write_all(&to_bytes(frame)).await?;
        let response = read_frame(&mut stream).await?;
        self.stream = Some(stream);
        Ok(response)
    }
}

fn to_bytes(frame: &Frame) -> Vec<u8> {
    [&frame.header[..], &frame.body].concat()
}

async fn read_frame(stream: &mut Stream) -> io::Result<Frame> {
    let mut frame = Frame {
        header: [0; HEADER_BYTES],
        body: Vec::new(),
    };
    stream.read_exact(&mut frame.header).await?;
    let size = frame.get(common::SIZE) as usize;
    frame.body = vec![0; size.saturating_sub(HEADER_BYTES)];
    stream.read_exact(&mut frame.body).await?;
    Ok(frame)
}

fn expect(response: &Frame, name: &str, field: Field, expected: u128) -> Checked {
    let actual = response.get(field);
    if actual == expected {
        return Ok(());
    }
    let message = format!("expected a response with {name} {expected}, got {actual}");
    Err(Violation::new("register", message))
}
