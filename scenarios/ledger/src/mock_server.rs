//! A TigerBeetle server on loopback that responds from the model, but unreliably. It checks the service's own [`Client`].

use super::{
    client::Checked,
    session::{
        CLUSTER, EVICTION, EVICTION_REASON, REPLY, REPLY_COMMIT, REPLY_CONTEXT,
        REPLY_REQUEST_CHECKSUM, REQUEST, REQUEST_CLIENT, REQUEST_NUMBER, REQUEST_OPERATION,
        REQUEST_PARENT, REQUEST_SESSION, read_frame, to_bytes,
    },
};
use futures_util::future::try_join;
use holdfast_host::{Host, Listener, Stream};
use holdfast_ledger_fast_lane::{
    frame::{Field, Frame, common},
    generate::Generator,
    model::{Model, SECOND},
    request::{Batch, Request},
    sessions::{Eviction, REGISTER, RELEASE},
};
use holdfast_ledger_service::{Client, Evicted};
use holdfast_sim::{check::Violation, draw::SeededRng};
use std::{fmt::Debug, net::Ipv4Addr, time::Duration};
use tokio::io::AsyncWriteExt;

/// The client's nodes. Nothing listens on the first.
const PORTS: [u16; 2] = [3101, 3102];
const CLIENT: u128 = 9;
const SESSION: u128 = 40;
const TIMEOUT: Duration = Duration::from_millis(20);
/// A lower bound for the backoff, which is far above the latency of loopback.
const MIN_BACKOFF: Duration = Duration::from_millis(10);

/// A reason for the client to retry.
#[derive(Clone, Copy)]
enum Fault {
    Silence,
    Truncated,
    Corrupt,
}

/// A request with the body of its reply.
type Call = (Request, Vec<u8>);

/// Checks a session in which one request meets a fault, and that ends with an eviction.
pub(super) async fn check_client(host: &Host, rng: &mut SeededRng) -> Checked {
    let calls = calls(rng);
    let address = (Ipv4Addr::LOCALHOST, PORTS[1]).into();
    let listener = host.network.listen(address).await;
    let server = Server {
        host,
        listener: listener.expect("the port is free"),
        stream: None,
        context: 0,
    };
    let session = try_join(server.serve(&calls, rng), run_client(host, &calls));
    let ended = host.timeout(Duration::from_secs(5), session).await;
    ended
        .map_err(|_| failed("the end of the session", "a timeout"))?
        .map(drop)
}

fn calls(rng: &mut SeededRng) -> Vec<Call> {
    let mut generator = Generator::new(rng, 1);
    let mut model = Model::default();
    let mut calls = Vec::new();
    for step in 0..5 {
        generator.begin_step(step, 0);
        let ids = |ids: Vec<&u128>| ids.into_iter().copied().chain([1]).collect();
        let batches = match step {
            0 => vec![Batch::CreateAccounts(generator.main_accounts(rng))],
            1 | 2 => generator.write(rng, &model, 1).0,
            3 => vec![Batch::LookupAccounts(ids(model
                .accounts()
                .keys()
                .collect()))],
            _ => vec![Batch::LookupTransfers(ids(model
                .transfers()
                .keys()
                .collect()))],
        };
        let request = Request(batches);
        let reply = request.execute(&mut model, u64::from(step + 1) * SECOND);
        calls.push((request, reply));
    }
    calls
}

async fn run_client(host: &Host, calls: &[Call]) -> Checked {
    /// Concatenates the encodings of results.
    macro_rules! encode {
        ($results:expr) => {
            $results.map(|all| Vec::from_iter(all.into_iter().flat_map(|result| result.to_bytes())))
        };
    }

    let nodes = PORTS.map(|port| ("localhost".to_owned(), port)).to_vec();
    let client = Client::register(host, nodes, CLUSTER, TIMEOUT, CLIENT).await;
    let mut client = client.map_err(|evicted| failed("a session", evicted))?;
    for (request, reply) in calls {
        let actual = match &request.0[0] {
            Batch::CreateAccounts(all) => encode!(client.create_accounts(all).await),
            Batch::CreateTransfers(all) => encode!(client.create_transfers(all).await),
            Batch::LookupAccounts(ids) => encode!(client.lookup_accounts(ids).await),
            Batch::LookupTransfers(ids) => encode!(client.lookup_transfers(ids).await),
            _ => unreachable!("the client has no queries"),
        };
        let actual = actual.map_err(|evicted| failed("a reply", evicted))?;
        let trailer = if request.is_write() { 16 } else { 128 };
        let expected = &reply[..reply.len() - trailer];
        if actual != expected {
            return Err(Violation::new(
                "recall",
                request.difference(expected, &actual),
            ));
        }
    }

    // The closed port is tried at the start, and again after the fault.
    let reason = Eviction::NoSession as u8;
    let actual = (client.lookup_accounts(&[]).await, client.repetitions());
    if actual != (Err(Evicted { reason }), 3) {
        return Err(failed("an eviction after 3 retries", actual));
    }
    Ok(())
}

fn failed(expected: &str, actual: impl Debug) -> Violation {
    let message = format!("expected {expected} in a session with the mock server, got {actual:?}");
    Violation::new("register", message)
}

struct Server<'a> {
    host: &'a Host,
    listener: Listener,
    stream: Option<Stream>,
    /// The context of the last reply.
    context: u128,
}

impl Server<'_> {
    async fn serve(mut self, calls: &[Call], rng: &mut SeededRng) -> Checked {
        let registration = (REGISTER, vec![0; 256], vec![0; 64]);
        let calls = calls
            .iter()
            .map(|(request, reply)| (request.operation(), request.body(), reply.clone()));
        let faulty = u128::from(rng.range(0, calls.len() as u64 + 1));
        for (number, (operation, body, reply)) in (0..).zip([registration].into_iter().chain(calls))
        {
            let fields = [
                (common::RELEASE, RELEASE.into()),
                (REQUEST_PARENT, self.context),
                (REQUEST_CLIENT, CLIENT),
                (REQUEST_SESSION, if number == 0 { 0 } else { SESSION }),
                (REQUEST_NUMBER, number),
                (REQUEST_OPERATION, operation.into()),
            ];
            let request = frame(REQUEST, &fields, body);
            self.expect(&request).await?;

            self.context = rng.bits().into();
            let fields = [
                (REPLY_REQUEST_CHECKSUM, request.get(common::CHECKSUM)),
                (REPLY_CONTEXT, self.context),
                (REPLY_COMMIT, SESSION + number),
            ];
            let reply = to_bytes(&frame(REPLY, &fields, reply));
            if number == faulty {
                self.force_retry(&request, reply.clone(), rng).await?;
            }
            if rng.chance(0.3) {
                let late_reply = frame(REPLY, &[], vec![0; 128]);
                self.send(&to_bytes(&late_reply)).await?;
            }
            self.send(&reply).await?;
        }

        self.receive().await?;
        let reason = [(EVICTION_REASON, Eviction::NoSession as u128)];
        self.send(&to_bytes(&frame(EVICTION, &reason, Vec::new())))
            .await
    }

    /// Withholds or corrupts a reply. The client must back off, and send the same request on a new connection.
    async fn force_retry(
        &mut self,
        request: &Frame,
        mut reply: Vec<u8>,
        rng: &mut SeededRng,
    ) -> Checked {
        let at = rng.range(0, reply.len() as u64) as usize;
        let began = self.host.now();
        match rng.pick(&[Fault::Silence, Fault::Truncated, Fault::Corrupt]) {
            Fault::Silence => self.host.sleep(TIMEOUT).await,
            Fault::Truncated => self.send(&reply[..at]).await?,
            Fault::Corrupt => {
                reply[at] ^= 1;
                self.send(&reply).await?;
            }
        }
        self.stream = None;

        self.expect(request).await?;
        if self.host.now() < began.saturating_add(MIN_BACKOFF) {
            return Err(failed("a backoff", "an immediate retry"));
        }
        Ok(())
    }

    async fn expect(&mut self, request: &Frame) -> Checked {
        let actual = self.receive().await?;
        if to_bytes(&actual) == to_bytes(request) {
            return Ok(());
        }
        Err(failed(
            &format!("the header {:?}", request.header),
            actual.header,
        ))
    }

    /// Reads a request. The client must keep a connection that works.
    async fn receive(&mut self) -> Checked<Frame> {
        if self.stream.is_none() {
            let accepted = self.listener.accept().await;
            self.stream = Some(accepted.map_err(|error| failed("a connection", error))?.0);
        }
        let frame = read_frame(self.stream.as_mut().expect("it was accepted")).await;
        frame.map_err(|error| failed("a request", error))
    }

    async fn send(&mut self, bytes: &[u8]) -> Checked {
        let stream = self.stream.as_mut().expect("a request was received");
        let sent = stream.write_all(bytes).await;
        sent.map_err(|error| failed("an open connection", error))
    }
}

fn frame(command: u128, fields: &[(Field, u128)], body: Vec<u8>) -> Frame {
    let common = [
        (common::CLUSTER, CLUSTER.into()),
        (common::COMMAND, command),
    ];
    Frame::new(&[&common, fields].concat(), body)
}
