//! The service's TigerBeetle client, against a mock server that fails.

use crate::run;
use holdfast_ledger::Account;
use holdfast_ledger_books::{batches, frame::checksum};
use holdfast_ledger_service::{Client, Evicted};
use std::{
    io::{Read, Write},
    net::{TcpListener, TcpStream},
    thread,
    time::{Duration, Instant},
};

const REPLY: u8 = 8;
const EVICTION: u8 = 18;
const SESSION: u8 = 40;
const CONTEXT: u8 = 77;
/// The client's timeout, which only a withheld reply may exceed.
const TIMEOUT: Duration = Duration::from_secs(3);

/// Changes a reply. The server withholds an empty one, and keeps its connection open.
type Fault = fn(&mut Vec<u8>);

/// Builds a frame with these bytes at these offsets of its header.
fn frame(command: u8, fields: &[(usize, &[u8])], body: &[u8]) -> Vec<u8> {
    let mut bytes = [&[0; 256][..], body].concat();
    for (offset, field) in fields {
        bytes[*offset..][..field.len()].copy_from_slice(field);
    }
    bytes[114] = command;
    bytes[96..100].copy_from_slice(&(256 + body.len() as u32).to_le_bytes());
    bytes[32..48].copy_from_slice(&checksum(body).to_le_bytes());
    let sum = checksum(&bytes[16..256]);
    bytes[..16].copy_from_slice(&sum.to_le_bytes());
    bytes
}

fn reply(request: &[u8], body: &[u8]) -> Vec<u8> {
    let fields = [(128, &request[..16]), (160, &[CONTEXT]), (216, &[SESSION])];
    frame(REPLY, &fields, body)
}

fn receive(stream: &mut TcpStream) -> Vec<u8> {
    let mut bytes = vec![0; 256];
    stream.read_exact(&mut bytes).unwrap();
    let size = u32::from_le_bytes(bytes[96..100].try_into().unwrap());
    bytes.resize(size as usize, 0);
    stream.read_exact(&mut bytes[256..]).unwrap();
    bytes
}

/// Registers a client, fails its lookup on the first node, serves it on the second, and evicts the client.
fn serve(nodes: &[TcpListener; 2], fault: Fault, account: Account) {
    let (mut first, _) = nodes[0].accept().unwrap();
    let registration = receive(&mut first);
    first.write_all(&reply(&registration, &[0; 64])).unwrap();

    let lookup = receive(&mut first);
    let [parent, session, number] = [128, 176, 192].map(|offset| lookup[offset]);
    assert_eq!([parent, session, number], [CONTEXT, SESSION, 1]);
    let mut body = account.to_bytes().to_vec();
    batches::seal(&mut body, 128, &[1]);
    let mut faulty = reply(&lookup, &body);
    fault(&mut faulty);
    let failed_at = Instant::now();
    first.write_all(&faulty).unwrap();
    if !faulty.is_empty() {
        drop(first);
    }

    let (mut second, _) = nodes[1].accept().unwrap();
    assert_eq!(receive(&mut second), lookup);
    assert!(
        failed_at.elapsed() >= Duration::from_millis(50),
        "no backoff"
    );
    let late = reply(&registration, &[0; 64]);
    second
        .write_all(&[late, reply(&lookup, &body)].concat())
        .unwrap();

    receive(&mut second);
    second
        .write_all(&frame(EVICTION, &[(255, &[1])], &[]))
        .unwrap();
}

#[test]
fn a_request_without_an_intact_reply_is_repeated_at_the_next_node() {
    let faults: [Fault; 4] = [
        Vec::clear,
        |reply| reply.truncate(300),
        |reply| reply[200] ^= 1,
        |reply| reply[300] ^= 1,
    ];
    let account = Account {
        id: 5,
        ..Account::default()
    };
    for fault in faults {
        let listeners = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
        let ports = listeners
            .iter()
            .map(|node| node.local_addr().unwrap().port());
        let nodes = Vec::from_iter(ports.map(|port| ("127.0.0.1".to_owned(), port)));
        let server = thread::spawn(move || serve(&listeners, fault, account));

        run(async |host| {
            let session = async {
                let mut client = Client::register(&host, nodes, 0, TIMEOUT, 9).await.unwrap();
                assert_eq!(client.lookup_accounts(&[5]).await, Ok(vec![account]));
                assert_eq!(
                    client.lookup_accounts(&[]).await,
                    Err(Evicted { reason: 1 })
                );
                assert_eq!(client.repetitions(), 1);
            };
            host.timeout(10 * TIMEOUT, session).await.unwrap();
        });
        server.join().unwrap();
    }
}
