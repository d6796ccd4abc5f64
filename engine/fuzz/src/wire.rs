//! Wire messages from clients and peers.

use holdfast_crdt::{Document, Marks, Reader, StateVector, Wins};
use holdfast_etcd::{Json, Message, Method, messages};
use holdfast_gnutella::{
    Keywords,
    handshake::Head,
    qrp::Receiver,
    wire::{self, Bye, Extensions, Pong, Push, Query, QueryHit, Vendor, kind},
};
use holdfast_inference::{grpc, rest};
use holdfast_ledger::{
    Account, AccountFilter, ChangeEventsFilter, Ledger, Memory, QueryFilter, Transfer,
};
use std::ops::ControlFlow;

/// Treats the input as a JSON gateway request or a protobuf message.
pub fn etcd(input: &[u8]) -> Option<()> {
    fn decode<M: Message + Json + Default>(input: &[u8]) -> Option<()> {
        let message = M::decode(input).ok()?;
        assert_eq!(message.encode_to_vec().len(), message.encoded_len());
        M::from_json(&message.to_json()).ok().map(drop)
    }

    let json = serde_json::from_slice(input).ok();
    for method in Method::ALL {
        match &json {
            Some(json) => drop(method.request_of(json)),
            None => drop(method.response_to_json(input.to_vec().into())),
        }
    }
    decode::<messages::WatchRequest>(input);
    decode::<messages::AuthRoleGrantPermissionRequest>(input);
    decode::<messages::TxnRequest>(input)
}

/// Treats the input as a handshake or a stream of messages.
pub fn gnutella(input: &[u8]) -> Option<()> {
    if let Ok(Some((head, _))) = Head::parse(input) {
        head.addresses("X-Try-Ultrapeers").count();
    }

    let mut tables = Receiver::default();
    let mut visit = |header: wire::Header, payload: &[u8]| {
        if header.kind == kind::TABLE {
            let _ = tables.take(payload);
        }
        gnutella_payload(payload);
        ControlFlow::Continue(())
    };
    let _ = wire::Reader::inflating().read(input, &mut visit);
    let mut reader = wire::Reader::default();
    input
        .chunks(100)
        .try_for_each(|chunk| reader.read(chunk, &mut visit))
        .ok()
}

fn gnutella_payload(payload: &[u8]) {
    let _ = Pong::read(payload).map(|pong| (pong.is_of_ultrapeer(), pong.to_bytes()));
    let _ = Push::read(payload).map(Push::to_bytes);
    let _ = Bye::read(payload).map(Bye::to_bytes);
    let _ = Vendor::read(payload).map(Vendor::to_bytes);
    let _ = Query::read(payload).map(|query| (query.requested_results(), query.to_bytes()));
    Keywords::new(&wire::text(payload), Extensions(payload).sha1());
    if let Ok(hit) = QueryHit::read(payload) {
        hit.is_firewalled();
        hit.to_bytes();
        for file in &hit.files {
            file.size();
            file.extensions.sha1();
        }
    }
}

/// Treats the input as a gRPC request, or a REST body whose JSON ends at the first line break.
pub fn inference(input: &[u8]) -> Option<()> {
    if let Ok(message) = grpc::ModelInferRequest::decode(input) {
        let _ = grpc::read_request(message);
    }

    let header_length = input
        .iter()
        .position(|byte| *byte == b'\n')
        .map(|at| at + 1);
    let _ = rest::read_examples(input);
    let _ = rest::read_reply(input, header_length).map(|reply| rest::write_reply(&reply));
    rest::write_request(&rest::read_request(input, header_length).ok()?);
    Some(())
}

/// Treats the input as a series of requests: an operation byte, a count byte, and that many 128-byte records.
pub fn tigerbeetle(mut input: &[u8]) -> Option<()> {
    let mut ledger = Ledger::new(Memory::default());
    let mut clock = 0;
    while let [operation, count, rest @ ..] = input {
        let (body, rest) = rest.split_at_checked(usize::from(count % 8) * 128)?;
        let records = body.as_chunks::<128>().0;
        input = rest;
        clock += 1_000_000_000;

        let time = ledger.request_time(clock, records.len());
        match operation % 3 {
            0 => drop(ledger.create_accounts(
                time,
                &Vec::from_iter(records.iter().map(Account::from_bytes)),
            )),
            1 => drop(ledger.create_transfers(
                time,
                &Vec::from_iter(records.iter().map(Transfer::from_bytes)),
            )),
            _ => {
                let filter = records.first()?;
                ledger.get_account_transfers(&AccountFilter::from_bytes(filter));
                ledger.get_account_balances(&AccountFilter::from_bytes(filter));
                ledger.query_accounts(&QueryFilter::from_bytes(filter.first_chunk()?));
                ledger.query_transfers(&QueryFilter::from_bytes(filter.first_chunk()?));
                ledger.get_change_events(&ChangeEventsFilter::from_bytes(filter.first_chunk()?));
            }
        }
    }
    Some(())
}

/// Treats the input as a series of length-prefixed updates.
pub fn yjs(input: &[u8]) -> Option<()> {
    let mut reader = Reader(input);
    let mut document = Document::default();
    document.apply(reader.buffer().ok()?).ok()?;
    let earlier = document.clone();
    while let Ok(update) = reader.buffer() {
        let _ = document.apply(update);
        if let Ok(known) = StateVector::decode(update) {
            document.encode(&known);
        }
    }

    let known = document.state_vector();
    let mut edit = document.edit((0..u64::MAX).find(|client| known.get(*client) == 0)?);
    let text = "text".into();
    let _ = edit.write_marked(&text, 1, "é", &Marks::from([("bold".into(), true.into())]));
    let _ = edit.delete(&text, 2, 2);
    let _ = edit.delete(&"array".into(), 1, 1);
    let _ = edit.count("c", 1);
    let _ = edit.move_node("t", "a", None, Some(1));
    let _ = edit.prune("t", "b");
    edit.add("s", &1.into(), Wins::Addition);
    edit.finish();
    document.check();

    let mut reloaded = Document::default();
    reloaded
        .apply(&document.encode(&StateVector::default()))
        .expect("our own encoding is valid");
    reloaded.check();
    for (name, _) in document.roots() {
        document.shared(name);
        document.read(&name.into(), None);
        reloaded.changes_since(&earlier, &name.into());
    }
    Some(())
}
