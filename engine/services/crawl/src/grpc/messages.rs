//! The messages of URLFrontier's interface. Those that are the same on the wire share a type, and reads leave out `local`: every node has
//! the whole frontier. The protocol itself says to ignore a client's `creation_date`.

use prost::Message;
use std::collections::BTreeMap;

#[derive(Clone, PartialEq, Message)]
pub struct Nothing {}

#[derive(Clone, PartialEq, Message)]
pub struct Text {
    #[prost(string, tag = "1")]
    pub value: String,
    #[prost(bool, tag = "2")]
    pub local: bool,
}

#[derive(Clone, PartialEq, Message)]
pub struct Texts {
    #[prost(string, repeated, tag = "1")]
    pub values: Vec<String>,
}

#[derive(Clone, PartialEq, Message)]
pub struct Flag {
    #[prost(bool, tag = "1")]
    pub state: bool,
    #[prost(bool, tag = "2")]
    pub local: bool,
}

#[derive(Clone, PartialEq, Message)]
pub struct Count {
    #[prost(uint64, tag = "1")]
    pub value: u64,
}

#[derive(Clone, PartialEq, Message)]
pub struct QueueName {
    #[prost(string, tag = "1")]
    pub key: String,
    #[prost(string, tag = "2")]
    pub crawl: String,
    #[prost(bool, tag = "3")]
    pub local: bool,
}

#[derive(Clone, PartialEq, Message)]
pub struct QueueNumber {
    #[prost(string, tag = "1")]
    pub key: String,
    #[prost(uint32, tag = "2")]
    pub number: u32,
    #[prost(string, tag = "3")]
    pub crawl: String,
    #[prost(bool, tag = "4")]
    pub local: bool,
}

#[derive(Clone, PartialEq, Message)]
pub struct Block {
    #[prost(string, tag = "1")]
    pub key: String,
    #[prost(uint64, tag = "2")]
    pub time: u64,
    #[prost(string, tag = "3")]
    pub crawl: String,
    #[prost(bool, tag = "4")]
    pub local: bool,
}

#[derive(Clone, PartialEq, Message)]
pub struct Paging {
    #[prost(uint32, tag = "1")]
    pub start: u32,
    #[prost(uint32, tag = "2")]
    pub size: u32,
    #[prost(bool, tag = "3")]
    pub include_inactive: bool,
    #[prost(string, tag = "4")]
    pub crawl: String,
}

#[derive(Clone, PartialEq, Message)]
pub struct Queues {
    #[prost(string, repeated, tag = "1")]
    pub values: Vec<String>,
    #[prost(uint64, tag = "2")]
    pub total: u64,
    #[prost(uint32, tag = "3")]
    pub start: u32,
    #[prost(uint32, tag = "4")]
    pub size: u32,
    #[prost(string, tag = "5")]
    pub crawl: String,
}

#[derive(Clone, PartialEq, Message)]
pub struct Stats {
    #[prost(uint64, tag = "1")]
    pub size: u64,
    #[prost(uint32, tag = "2")]
    pub in_process: u32,
    #[prost(btree_map = "string, uint64", tag = "3")]
    pub counts: BTreeMap<String, u64>,
    #[prost(uint64, tag = "4")]
    pub queues: u64,
    #[prost(string, tag = "5")]
    pub crawl: String,
}

#[derive(Clone, PartialEq, Message)]
pub struct Wanted {
    #[prost(uint32, tag = "1")]
    pub urls_per_queue: u32,
    #[prost(uint32, tag = "2")]
    pub queues: u32,
    #[prost(string, tag = "3")]
    pub key: String,
    #[prost(uint32, tag = "4")]
    pub lease: u32,
    #[prost(message, optional, tag = "5")]
    pub any_crawl: Option<Nothing>,
    #[prost(string, tag = "6")]
    pub crawl: String,
}

#[derive(Clone, PartialEq, Message)]
pub struct Info {
    #[prost(string, tag = "1")]
    pub url: String,
    #[prost(string, tag = "2")]
    pub key: String,
    #[prost(btree_map = "string, message", tag = "3")]
    pub metadata: BTreeMap<String, Texts>,
    #[prost(string, tag = "4")]
    pub crawl: String,
}

#[derive(Clone, PartialEq, Message)]
pub struct Metadata {
    #[prost(btree_map = "string, message", tag = "3")]
    pub metadata: BTreeMap<String, Texts>,
}

#[derive(Clone, PartialEq, Message)]
pub struct Known {
    #[prost(message, optional, tag = "1")]
    pub info: Option<Info>,
    #[prost(uint64, tag = "2")]
    pub refetch: u64,
}

#[derive(Clone, PartialEq, Message)]
pub struct Discovered {
    #[prost(message, optional, tag = "1")]
    pub info: Option<Info>,
}

#[derive(Clone, PartialEq, Message)]
pub struct UrlItem {
    #[prost(message, optional, tag = "1")]
    pub discovered: Option<Discovered>,
    #[prost(message, optional, tag = "2")]
    pub known: Option<Known>,
    #[prost(string, tag = "3")]
    pub id: String,
    #[prost(uint64, tag = "4")]
    pub created: u64,
}

#[derive(Clone, PartialEq, Message)]
pub struct Ack {
    #[prost(string, tag = "1")]
    pub id: String,
    #[prost(int32, tag = "2")]
    pub status: i32,
}

#[derive(Clone, PartialEq, Message)]
pub struct Batch {
    #[prost(string, tag = "1")]
    pub id: String,
    #[prost(message, repeated, tag = "2")]
    pub items: Vec<Info>,
}

#[derive(Clone, PartialEq, Message)]
pub struct BatchAck {
    #[prost(string, tag = "1")]
    pub id: String,
    #[prost(int32, repeated, tag = "2")]
    pub statuses: Vec<i32>,
}

#[derive(Clone, PartialEq, Message)]
pub struct UrlName {
    #[prost(string, tag = "1")]
    pub url: String,
    #[prost(string, tag = "2")]
    pub key: String,
    #[prost(string, tag = "3")]
    pub crawl: String,
}

#[derive(Clone, PartialEq, Message)]
pub struct ListUrls {
    #[prost(uint32, tag = "1")]
    pub start: u32,
    #[prost(uint32, tag = "2")]
    pub size: u32,
    #[prost(string, tag = "3")]
    pub key: String,
    #[prost(string, tag = "4")]
    pub crawl: String,
    #[prost(string, tag = "6")]
    pub filter: String,
    #[prost(bool, tag = "7")]
    pub ignore_case: bool,
}

#[derive(Clone, PartialEq, Message)]
pub struct CountUrls {
    #[prost(string, tag = "1")]
    pub key: String,
    #[prost(string, tag = "2")]
    pub crawl: String,
    #[prost(string, tag = "3")]
    pub filter: String,
    #[prost(bool, tag = "4")]
    pub ignore_case: bool,
}

#[derive(Clone, PartialEq, Message)]
pub struct Purge {
    #[prost(string, tag = "1")]
    pub key: String,
    #[prost(string, tag = "2")]
    pub crawl: String,
    #[prost(uint32, tag = "3")]
    pub days: u32,
}
