//! The route table for the DHT.

use super::dht;
use super::types::{
    DhtAnnounceRequest, DhtItemReply, DhtLookupReply, DhtNodesReply, DhtPeersReply, DhtPutRequest,
    DhtRepublishedReply, DhtSamplesReply, DhtStatusReply, DhtStoredReply,
};
use holdfast_api::{
    ProblemKind as P, Scope,
    table::{
        Access, BodyLimit, Content, Effect, Head, Kind, Operation, Parameter, ParameterLocation,
        Path, Reply, RequestBody, Routes, Run, schema_of,
    },
};
use http::Method;

holdfast_api::export_service!(DEFINITION);

const DEFINITION: Routes = Routes {
    name: "dht",
    about: "This node's part in the BitTorrent DHT (BEP 5, BEP 44, BEP 51), if enabled under `[dht]` in its configuration. \
     DHT state is local to the node; the cluster does not replicate it.",
    paths: &[
        Path {
            template: "/v1/dht",
            label: "dht",
            parameters: &[],
            operations: &[STATUS],
        },
        Path {
            template: "/v1/dht/nodes",
            label: "dht-nodes",
            parameters: &[],
            operations: &[NODES],
        },
        Path {
            template: "/v1/dht/lookup/{target}",
            label: "dht-lookup",
            parameters: &[TARGET],
            operations: &[LOOKUP],
        },
        Path {
            template: "/v1/dht/items",
            label: "dht-items",
            parameters: &[],
            operations: &[PUT],
        },
        Path {
            template: "/v1/dht/items/{target}",
            label: "dht-item",
            parameters: &[TARGET],
            operations: &[GET],
        },
        Path {
            template: "/v1/dht/peers/{target}",
            label: "dht-peers",
            parameters: &[TARGET],
            operations: &[PEERS, ANNOUNCE],
        },
        Path {
            template: "/v1/dht/samples/{target}",
            label: "dht-samples",
            parameters: &[TARGET],
            operations: &[SAMPLES],
        },
        Path {
            template: "/v1/dht/kept",
            label: "dht-kept",
            parameters: &[],
            operations: &[REPUBLISHED],
        },
        Path {
            template: "/v1/dht/kept/peers/{target}",
            label: "dht-kept-peer",
            parameters: &[TARGET],
            operations: &[FORGET_PEER],
        },
        Path {
            template: "/v1/dht/kept/items/{target}",
            label: "dht-kept-item",
            parameters: &[TARGET],
            operations: &[FORGET_ITEM],
        },
    ],
    page: Some(include_str!("../console.js")),
    ..Routes::BARE
};

const TARGET: Parameter = Parameter {
    name: "target",
    location: ParameterLocation::Path,
    kind: Kind::Digits(40),
    about: "A torrent's info-hash or an item ID: 40 hexadecimal digits.",
};
const SALT: Parameter = Parameter::query(
    "salt",
    Kind::Text,
    "The salt of a mutable item, percent-encoded.",
);
/// Problem kinds of any DHT operation: the DHT is disabled, or the node is overloaded.
pub const NONE: &[P] = &[P::NotFound, P::Overloaded, P::Unavailable];
/// Problem kinds of a lookup.
pub const SEARCHED: &[P] = &[P::ReadTimeout, P::Internal];
/// Problem kinds of a store request.
pub const STORED: &[P] = &[P::QuotaReached, P::OutcomeUnknown, P::Internal];

const fn read(
    (id, summary): (&'static str, &'static str),
    parameters: &'static [Parameter],
    reply: Reply,
    run: Run,
) -> Operation {
    Operation {
        method: Method::GET,
        head: Head::AsGet,
        id,
        summary,
        access: Access::Scope(Scope::DHT_READ),
        effect: Effect::Read,
        types: None,
        parameters,
        request: None,
        reply,
        errors: &[NONE, SEARCHED],
        run,
    }
}

const STATUS: Operation = read(
    ("dhtStatus", "Show the node's DHT status"),
    &[],
    Reply::json::<DhtStatusReply>("The DHT status."),
    |call| Box::pin(dht(&call).dht_status(call)),
);

const NODES: Operation = read(
    ("dhtNodes", "List the contacts in the node's routing tables"),
    &[],
    Reply::json::<DhtNodesReply>("The contacts, IPv4 first."),
    |call| Box::pin(dht(&call).dht_nodes(call)),
);

const LOOKUP: Operation = read(
    ("dhtLookup", "Find the nodes closest to an ID, hop by hop"),
    &[],
    Reply::json::<DhtLookupReply>("The closest nodes, and the nodes queried during the lookup."),
    |call| Box::pin(dht(&call).dht_lookup(call)),
);

const GET: Operation = read(
    ("dhtGetItem", "Get an item"),
    &[SALT],
    Reply::json::<DhtItemReply>("The newest version of the item that was found."),
    |call| Box::pin(dht(&call).dht_get(call)),
);

const PEERS: Operation = read(
    ("dhtGetPeers", "Find the peers of a torrent"),
    &[],
    Reply::json::<DhtPeersReply>("The torrent's peers."),
    |call| Box::pin(dht(&call).dht_peers(call)),
);

const SAMPLES: Operation = read(
    (
        "dhtSample",
        "Sample the info-hashes known to nodes near an ID",
    ),
    &[],
    Reply::json::<DhtSamplesReply>("The samples from nodes near the ID."),
    |call| Box::pin(dht(&call).dht_samples(call)),
);

const REPUBLISHED: Operation = read(
    (
        "dhtListKept",
        "List the items and announcements that the node republishes",
    ),
    &[],
    Reply::json::<DhtRepublishedReply>("The republished items and announcements."),
    |call| Box::pin(dht(&call).dht_republished(call)),
);

const PUT: Operation = Operation {
    method: Method::POST,
    head: Head::No,
    id: "dhtPutItem",
    summary: "Store an item in the DHT",
    access: Access::Scope(Scope::DHT_WRITE),
    effect: Effect::Change,
    types: None,
    parameters: &[],
    request: Some(RequestBody {
        content: Content::Json(schema_of::<DhtPutRequest>()),
        limit: BodyLimit::Body,
        about: "The item.",
    }),
    reply: Reply::json::<DhtStoredReply>(
        "The number of nodes that stored the item, which may be zero.",
    ),
    errors: &[NONE, STORED],
    run: |call| Box::pin(dht(&call).dht_put(call)),
};

const ANNOUNCE: Operation = Operation {
    method: Method::POST,
    head: Head::No,
    id: "dhtAnnounce",
    summary: "Announce a peer for a torrent",
    access: Access::Scope(Scope::DHT_WRITE),
    effect: Effect::Change,
    types: None,
    parameters: &[],
    request: Some(RequestBody {
        content: Content::Json(schema_of::<DhtAnnounceRequest>()),
        limit: BodyLimit::Body,
        about: "The peer. It is announced at this node's address.",
    }),
    reply: Reply::json::<DhtStoredReply>(
        "The number of nodes that stored the announcement, which may be zero.",
    ),
    errors: &[NONE, STORED],
    run: |call| Box::pin(dht(&call).dht_announce(call)),
};

const fn forget((id, summary): (&'static str, &'static str), run: Run) -> Operation {
    Operation {
        method: Method::DELETE,
        head: Head::No,
        id,
        summary,
        access: Access::Scope(Scope::DHT_WRITE),
        effect: Effect::Change,
        types: None,
        parameters: &[],
        request: None,
        reply: Reply::nothing(
            "The entry is no longer republished. Other nodes keep it until it expires.",
        ),
        errors: &[NONE, &[P::ReadTimeout, P::Internal]],
        run,
    }
}

const FORGET_PEER: Operation = forget(
    ("dhtForgetPeer", "Stop announcing a peer for a torrent"),
    |call| Box::pin(dht(&call).dht_forget_peer(call)),
);

const FORGET_ITEM: Operation = forget(("dhtForgetItem", "Stop republishing an item"), |call| {
    Box::pin(dht(&call).dht_forget_item(call))
});
