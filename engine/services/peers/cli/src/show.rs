//! Prints DHT responses as text or JSON.

use holdfast_cli::{print_json, readable, table::Table};
use holdfast_kademlia::bencode::{Decoder, Value as Bencode};
use holdfast_peers::api::types::{
    DhtFamily, DhtItemReply, DhtLookupReply, DhtNodesReply, DhtPeersReply, DhtReport,
    DhtRepublishedReply, DhtSamplesReply, DhtStatusReply,
};
use std::io::{self, Write};

pub fn status(reply: &DhtStatusReply, is_json: bool) -> io::Result<()> {
    if is_json {
        return print_json(reply);
    }
    let mut out = io::stdout().lock();
    writeln!(out, "id        {}", reply.id)?;
    for family in &reply.families {
        let name = &family.family;
        let address = family.address;
        if family.id == reply.id {
            writeln!(out, "{name:<9} {address}")?;
        } else {
            writeln!(out, "{name:<9} {address} as {}", family.id)?;
        }
        let good = family.good;
        let quiet = family.questionable;
        let bad = family.bad;
        writeln!(
            out,
            "  contacts  {good} good, {quiet} questionable, {bad} bad, in {} buckets",
            family.buckets
        )?;
        writeln!(
            out,
            "  stores    {} items, peers of {} torrents",
            family.items, family.torrents
        )?;
    }
    let traffic = &reply.traffic;
    writeln!(
        out,
        "received  {} datagrams, {} bytes",
        traffic.received, traffic.received_bytes
    )?;
    writeln!(
        out,
        "sent      {} datagrams, {} bytes, {} failed to send",
        traffic.sent, traffic.sent_bytes, traffic.unsent
    )?;
    writeln!(
        out,
        "lookups   {}, {} timed out, {} in flight",
        traffic.lookups, traffic.timed_out, reply.lookups
    )?;
    writeln!(out, "keeps     {}", reply.republished)?;
    let is_isolated = |family: &DhtFamily| family.good + family.questionable == 0;
    if reply.families.iter().all(is_isolated) {
        writeln!(
            out,
            "isolated  no DHT node responds: check the bootstrap nodes in `dht.bootstrap`"
        )?;
    }
    out.flush()
}

pub fn nodes(reply: &DhtNodesReply, is_json: bool) -> io::Result<()> {
    if is_json {
        return print_json(reply);
    }
    let rows = reply
        .nodes
        .iter()
        .map(|node| format!("{}\t{}\n", node.id, node.address));
    Table::new("ID\tADDRESS").print(&rows.collect::<String>())
}

/// Prints each hop: the queried node, the hop that returned it, and the response time.
pub fn lookup(reply: &DhtLookupReply, is_json: bool) -> io::Result<()> {
    if is_json {
        return print_json(reply);
    }
    let mut out = io::stdout().lock();
    for report in &reply.reports {
        write_report(&mut out, report)?;
    }
    out.flush()
}

fn write_report(out: &mut impl Write, report: &DhtReport) -> io::Result<()> {
    let millis = |micros: u64| micros as f64 / 1_000.0;
    writeln!(out, "{}", report.family)?;
    writeln!(
        out,
        "  hop  from  id                                        address                at ms    took ms"
    )?;
    for (index, hop) in report.hops.iter().enumerate() {
        let from = hop.named_by.map_or("-".to_owned(), |by| by.to_string());
        let elapsed = match hop.responded_us {
            Some(responded_at) => {
                format!("{:.1}", millis(responded_at.saturating_sub(hop.queried_us)))
            }
            None => "dead".to_owned(),
        };
        let id = hop.id;
        let address = hop.address.to_string();
        let at = millis(hop.queried_us);
        writeln!(
            out,
            "  {index:>3}  {from:>4}  {id}  {address:<21}  {at:>6.1}  {elapsed:>9}"
        )?;
    }
    writeln!(out, "  closest")?;
    for node in &report.closest {
        writeln!(out, "             {}  {}", node.id, node.address)?;
    }
    let cut = if report.cut_short {
        ", query budget exhausted"
    } else {
        ""
    };
    writeln!(
        out,
        "  {} queried, {} responded, {} hops to the closest, {:.1} ms of {:.1} ms{cut}",
        report.hops.len(),
        report.replies,
        report.depth,
        millis(report.way_us),
        millis(report.took_us)
    )
}

pub fn item(reply: &DhtItemReply, is_json: bool, is_raw: bool) -> io::Result<()> {
    if is_json {
        return print_json(reply);
    }
    let mut out = io::stdout().lock();
    if is_raw {
        // Write a string as its bytes, and any other value as bencode.
        let bytes = match Decoder::new(&reply.value.0).value() {
            Ok(Bencode::Bytes(bytes)) => bytes,
            _ => &reply.value.0[..],
        };
        out.write_all(bytes)?;
        return out.flush();
    }
    match &reply.text {
        Some(text) => writeln!(out, "{text}")?,
        None => writeln!(out, "{}", readable(&reply.value.0))?,
    }
    out.flush()
}

pub fn peers(reply: &DhtPeersReply, is_json: bool) -> io::Result<()> {
    if is_json {
        return print_json(reply);
    }
    let mut out = io::stdout().lock();
    for peer in &reply.peers {
        writeln!(out, "{peer}")?;
    }
    out.flush()
}

pub fn samples(reply: &DhtSamplesReply, is_json: bool) -> io::Result<()> {
    if is_json {
        return print_json(reply);
    }
    let mut rows = String::new();
    for sample in &reply.samples {
        for info_hash in &sample.info_hashes {
            let total = sample.total;
            let from = sample.from.address;
            rows += &format!("{info_hash}\t{from}\tone of {total}\n");
        }
    }
    Table::new("INFO-HASH\tFROM\tSAMPLE").print(&rows)
}

pub fn republished(reply: &DhtRepublishedReply, is_json: bool) -> io::Result<()> {
    if is_json {
        return print_json(reply);
    }
    let mut rows = String::new();
    for entry in &reply.republished {
        let stored = entry
            .stored
            .map_or("-".to_owned(), |count| count.to_string());
        let kind = &entry.kind;
        let target = entry.target;
        let next = entry.next_s;
        let port = entry
            .port
            .map_or(String::new(), |port| format!("\tport {port}"));
        rows += &format!("{kind}\t{target}\tstored by {stored}\trepublish in {next} s{port}\n");
    }
    Table::new("KIND\tTARGET\tNODES\tNEXT").print(&rows)
}
