use crate::frame::{Command, Frame, HEADER_BYTES, Header, Origin, request};
use holdfast_host::{Host, Stream};
use holdfast_ledger::{Account, AccountStatus, CreateResult, Transfer, TransferStatus};
use holdfast_ledger_books::{
    batches,
    operation::{Operation, REGISTER, REGISTER_BYTES},
};
use std::{io, time::Duration};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// The TigerBeetle client release whose protocol is implemented: 0.17.9.
const RELEASE: u32 = 0x1109;
/// The delay before trying the next node after one fails to respond.
const PAUSE: Duration = Duration::from_millis(50);

/// A ledger client that uses TigerBeetle's protocol.
///
/// It retries the nodes in turn until one responds, indefinitely. A request is executed once, however many nodes it
/// reaches.
pub struct Client {
    host: Host,
    nodes: Vec<(String, u16)>,
    /// The node to try next.
    next: usize,
    stream: Option<Stream>,
    cluster: u64,
    /// The response timeout for each attempt.
    timeout: Duration,
    id: u128,
    session: u64,
    number: u32,
    parent: u128,
    /// The number of retries so far.
    retries: u64,
}

/// The cluster has evicted this client: its session was displaced, or it sent a malformed request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Evicted {
    /// TigerBeetle's eviction reason code.
    pub reason: u8,
}

impl Client {
    /// Registers a client with the cluster. `nodes` are host names and ports. `id` must be random and nonzero.
    ///
    /// # Errors
    /// [`Evicted`]
    pub async fn register(
        host: &Host,
        nodes: Vec<(String, u16)>,
        cluster: u64,
        timeout: Duration,
        id: u128,
    ) -> Result<Client, Evicted> {
        assert!(
            !nodes.is_empty() && id != 0,
            "a client needs a nonzero id and at least one node address"
        );
        let mut client = Client {
            host: host.clone(),
            nodes,
            next: 0,
            stream: None,
            cluster,
            timeout,
            id,
            session: 0,
            number: 0,
            parent: 0,
            retries: 0,
        };
        let (commit, _) = client.call(REGISTER, &[0; REGISTER_BYTES]).await?;
        client.session = commit;
        Ok(client)
    }

    /// Creates accounts. Each succeeds or fails independently, or with its linked chain.
    ///
    /// # Errors
    /// [`Evicted`]
    pub async fn create_accounts(
        &mut self,
        accounts: &[Account],
    ) -> Result<Vec<CreateResult<AccountStatus>>, Evicted> {
        let events = accounts.iter().map(|account| account.to_bytes());
        let reply = self.batch(Operation::CreateAccounts, events).await?;
        let results = reply
            .as_chunks()
            .0
            .iter()
            .map(CreateResult::<AccountStatus>::from_bytes);
        Ok(results
            .map(|result| result.expect("a known status"))
            .collect())
    }

    /// Creates transfers. Each succeeds or fails independently, or with its linked chain.
    ///
    /// # Errors
    /// [`Evicted`]
    pub async fn create_transfers(
        &mut self,
        transfers: &[Transfer],
    ) -> Result<Vec<CreateResult<TransferStatus>>, Evicted> {
        let events = transfers.iter().map(|transfer| transfer.to_bytes());
        let reply = self.batch(Operation::CreateTransfers, events).await?;
        let results = reply
            .as_chunks()
            .0
            .iter()
            .map(CreateResult::<TransferStatus>::from_bytes);
        Ok(results
            .map(|result| result.expect("a known status"))
            .collect())
    }

    /// Returns the accounts with these ids. Unknown ids are skipped.
    ///
    /// # Errors
    /// [`Evicted`]
    pub async fn lookup_accounts(&mut self, ids: &[u128]) -> Result<Vec<Account>, Evicted> {
        let events = ids.iter().map(|id| id.to_le_bytes());
        let reply = self.batch(Operation::LookupAccounts, events).await?;
        Ok(reply
            .as_chunks()
            .0
            .iter()
            .map(Account::from_bytes)
            .collect())
    }

    /// Returns the transfers with these ids. Unknown ids are skipped.
    ///
    /// # Errors
    /// [`Evicted`]
    pub async fn lookup_transfers(&mut self, ids: &[u128]) -> Result<Vec<Transfer>, Evicted> {
        let events = ids.iter().map(|id| id.to_le_bytes());
        let reply = self.batch(Operation::LookupTransfers, events).await?;
        Ok(reply
            .as_chunks()
            .0
            .iter()
            .map(Transfer::from_bytes)
            .collect())
    }

    /// Returns the number of retries caused by missing responses.
    pub fn repetitions(&self) -> u64 {
        self.retries
    }

    /// Sends one batch, and returns the results without their trailer.
    async fn batch<const N: usize>(
        &mut self,
        operation: Operation,
        events: impl ExactSizeIterator<Item = [u8; N]>,
    ) -> Result<Vec<u8>, Evicted> {
        let count = events.len();
        let mut body = Vec::with_capacity(count * N + batches::trailer_bytes(1, N));
        events.for_each(|event| body.extend(event));
        batches::seal(&mut body, N, &[count]);
        let (_, mut reply) = self.call(operation as u8, &body).await?;
        let results = batches::split(&reply, operation.result_bytes());
        reply.truncate(results.expect("a good reply")[0].end);
        Ok(reply)
    }

    /// Retries until there is a response. Returns the request's log index and the reply body.
    async fn call(&mut self, operation: u8, body: &[u8]) -> Result<(u64, Vec<u8>), Evicted> {
        let origin = Origin {
            cluster: self.cluster,
            ..Origin::default()
        };
        let mut frame = Frame::new(origin, Command::Request, RELEASE);
        frame.put(request::PARENT, &self.parent.to_le_bytes());
        frame.put(request::CLIENT, &self.id.to_le_bytes());
        frame.put(request::SESSION, &self.session.to_le_bytes());
        frame.put(request::NUMBER, &self.number.to_le_bytes());
        frame.put(request::OPERATION, &[operation]);
        let bytes = frame.with(body);
        loop {
            let host = self.host.clone();
            if let Ok(Ok((header, reply))) = host.timeout(self.timeout, self.exchange(&bytes)).await
            {
                if header.command() == Command::Eviction as u8 {
                    let reason = header.byte(255);
                    return Err(Evicted { reason });
                }
                self.number += 1;
                self.parent = header.long(160);
                return Ok((header.number(216), reply));
            }
            self.retries += 1;
            self.stream = None;
            self.next += 1;
            host.sleep(PAUSE).await;
        }
    }

    /// Sends a request and waits for the response, connecting first if necessary.
    async fn exchange(&mut self, request: &[u8]) -> io::Result<(Header, Vec<u8>)> {
        let mut stream = match self.stream.take() {
            Some(stream) => stream,
            None => {
                let (name, port) = &self.nodes[self.next % self.nodes.len()];
                let addresses = self.host.network.resolve(name, *port).await?;
                let address = addresses.first().ok_or(io::ErrorKind::NotFound)?;
                self.host.network.connect(*address).await?
            }
        };
        stream.write_all(request).await?;
        loop {
            let mut head = [0; HEADER_BYTES];
            stream.read_exact(&mut head).await?;
            let header = Header::parse(head, self.cluster).ok_or(io::ErrorKind::InvalidData)?;
            let mut body = vec![0; header.body_bytes()];
            stream.read_exact(&mut body).await?;
            let is_reply = header.command() == Command::Reply as u8;
            let is_ours = request[..16] == header.long(128).to_le_bytes();
            if !header.fits(&body) {
                return Err(io::ErrorKind::InvalidData.into());
            }
            // Other replies belong to earlier requests.
            if !is_reply || is_ours {
                self.stream = Some(stream);
                return Ok((header, body));
            }
        }
    }
}
