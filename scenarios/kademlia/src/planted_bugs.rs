//! The planted bugs that this scenario must detect.

use holdfast_harness::{Planted, planted_bugs};

/// The bugs, by lane.
pub const BUGS: &[Planted] = planted_bugs! {
    "kademlia" Fast {
        "K1" "shortlist-drops-asked" "holdfast-kademlia",
            "common iterative lookup bug: the shortlist is truncated while responses are in flight",
            "truncating a lookup's shortlist drops nodes with pending queries: the lookup never finishes";
        "K2" "distance-backwards" "holdfast-kademlia",
            "common byte order bug",
            "distances are compared starting from the last byte";
        "K6" "unverified-contacts" "holdfast-kademlia",
            "status-im/nim-eth PR#308 and similar",
            "contacts from other nodes' replies are added to the routing table without verification";
        "K7" "bucket-overfull" "holdfast-kademlia",
            "BEP 5, routing table: a bucket holds k nodes",
            "a bucket may hold more than k contacts";
        "K8" "alive-by-asking" "holdfast-kademlia",
            "BEP 5, routing table: a good node has responded to a query",
            "a contact is considered alive because it sent a query, even from a spoofed address";
        "K9" "live-replaced" "holdfast-kademlia",
            "Maymounkov and Mazieres 2002, section 2.2: least-recently seen eviction, live nodes never removed",
            "a new contact evicts a live one";
        "K10" "reply-from-anywhere" "holdfast-kademlia",
            "libtorrent, test_dht: rpc_reply_ignores_wrong_port",
            "a reply is accepted from any address";
        "K12" "own-bucket-refreshed" "holdfast-kademlia",
            "BEP 5, routing table: every bucket is refreshed after 15 minutes",
            "only the bucket of the node's own id is refreshed";
        "K17" "no-second-bootstrap" "holdfast-kademlia",
            "pubky/mainline 6.0.1: an empty routing table was not refilled",
            "a node with no live contacts does not bootstrap again";
        "K21" "id-not-compared" "holdfast-kademlia",
            "nethermind PR#12211: an endpoint proof binds address and id",
            "the id in a reply is not checked against the id under which the contact was advertised";
        "K22" "fixed-timeout" "holdfast-kademlia",
            "common bug: one timeout for all peers",
            "a lookup always uses the maximum timeout instead of measured round-trip times";
        "K23" "amplified" "holdfast-kademlia",
            "reflection attacks on UDP services",
            "a response may be larger than its query, even for an unverified sender";
        "K3" "last-put-wins" "holdfast-kademlia",
            "webtorrent/bittorrent-dht#156, PR#158",
            "the last put wins, regardless of its sequence number";
        "K4" "cas-at-least" "holdfast-kademlia",
            "BEP 44, CAS: common comparison bug",
            "a put overwrites any sequence number greater than or equal to its cas";
        "K5" "token-of-any-address" "holdfast-kademlia",
            "BEP 5, announce_peer: tokens are bound to the IP address",
            "a token is accepted from any address, not only the one it was issued to";
        "K5b" "old-token-refused" "holdfast-kademlia",
            "BEP 5: tokens up to ten minutes old are accepted",
            "tokens become invalid as soon as the secret rotates";
        "K11" "signature-unchecked" "holdfast-kademlia",
            "pubky/mainline 8.0.0: mutable puts were not checked",
            "the signature of a mutable item is not verified";
        "K11b" "salt-left-out" "holdfast-kademlia",
            "pubky/mainline 8.0.0: the target was not checked against key and salt",
            "the salt is ignored, so all items of a key share one target";
        "K11c" "value-reencoded" "holdfast-kademlia",
            "BEP 44, and every library that decodes values before it stores them",
            "a value is stored re-encoded instead of as received";
        "K14" "reply-overlong" "holdfast-kademlia",
            "pubky/mainline 6.1.0: too many peers in a reply",
            "replies are not size-limited and can exceed one unfragmented datagram";
        "K15" "depth-unchecked" "holdfast-kademlia",
            "bencode recursion bombs, a common fuzzer finding",
            "the nesting depth of lists and dictionaries is not limited";
        "K15b" "leading-zeros" "holdfast-kademlia",
            "BEP 3: no leading zeros, no negative zero",
            "integers with leading zeros and negative zero are accepted";
        "K15c" "length-wraps" "holdfast-kademlia",
            "common parser bug: length overflow",
            "a string length wraps around when it overflows a machine word";
        "K16" "unverified-counted" "holdfast-kademlia",
            "status-im/nim-eth PR#308: unverified contacts exhaust the limits",
            "nodes that have only sent queries count towards the per-subnet limit";
        "K19" "port-zero" "holdfast-kademlia",
            "BEP 5, announce_peer; seen in many trackers and nodes",
            "a peer may be announced at port 0";
        "K20" "secure-id-of-other-bits" "holdfast-kademlia",
            "BEP 42: the address is masked before the checksum",
            "the id checksum is computed over the wrong bits of the address";
        "K3b" "last-item-told" "holdfast-kademlia",
            "webtorrent/bittorrent-dht#156: get returned the last value, not the newest",
            "a get returns the last version of an item to arrive instead of the newest";
        "K11d" "item-unverified" "holdfast-kademlia",
            "BEP 44: the requester must verify hash, key and signature",
            "an item returned by a node is accepted without verification";
        "K25" "stored-at-one" "holdfast-kademlia",
            "libp2p/go-libp2p-kad-dht#139: puts that reached few peers",
            "an item is stored only on the closest node";
        "K26" "stored-at-first" "holdfast-kademlia",
            "common iterative lookup bug: the first responders are assumed to be the closest",
            "an item is stored on the first nodes to respond, regardless of distance";
        "K27" "refusal-counted" "holdfast-kademlia",
            "common RPC bug: an error response is counted as success",
            "a node that rejects a put is counted as having stored the item";
        "K24" "implied-port-ignored" "holdfast-kademlia",
            "BEP 5, announce_peer: implied_port",
            "a peer behind NAT is stored with the port in its message, or not at all";
    }
    "kademlia" Full {
        "K13" "clock-of-the-wall" "holdfast-peers",
            "common bug: durations measured with an adjustable clock",
            "timers, timeouts and expiry use the wall clock";
        "K30" "table-unchecked" "holdfast-kademlia",
            "common persistence bug: any state that parses is trusted",
            "a saved routing table is loaded despite a checksum mismatch";
        "K31" "table-in-place" "holdfast-peers",
            "Pillai et al., OSDI 2014: atomic replacement by rename",
            "the routing table file is overwritten in place: a power cut loses both versions";
        "K32" "id-forgotten" "holdfast-peers",
            "BEP 5: the id and the table are kept between invocations of the client",
            "a node generates a new id on restart";
        "K33" "never-renewed" "holdfast-peers",
            "BEP 44, section Expiration",
            "items are stored in the DHT once and never republished";
    }
};
