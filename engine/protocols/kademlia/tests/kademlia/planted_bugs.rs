//! The planted bugs of the decoder.

use holdfast_kademlia::Message;
use holdfast_planted::{ENABLED, select};

fn is_read(input: &[u8]) -> bool {
    let datagram = [
        b"d1:ad2:id20:aaaaaaaaaaaaaaaaaaaae1:q4:ping1:t1:t1:y1:q1:z",
        input,
        b"e",
    ]
    .concat();
    Message::decode(&datagram).is_ok()
}

#[test]
fn bencode_mutants_accept_malformed_input() {
    let cases: [(&[u8], &str); 4] = [
        (b"i007e", "leading-zeros"),
        (b"i-0e", "leading-zeros"),
        (b"18446744073709551619:abc", "length-wraps"),
        (b"i7e", "port-zero"),
    ];
    for (input, mutant) in cases {
        let is_wellformed = mutant == "port-zero";
        assert_eq!(is_read(input), is_wellformed);

        let _bug = select(Some(mutant));
        assert_eq!(is_read(input), is_wellformed || ENABLED, "{mutant}");
    }
}

#[test]
fn only_the_mutant_accepts_an_announce_with_port_zero() {
    let datagram =
        b"d1:ad2:id20:aaaaaaaaaaaaaaaaaaaa9:info_hash20:bbbbbbbbbbbbbbbbbbbb4:porti0e5:token1:xe\
1:q13:announce_peer1:t1:t1:y1:qe";
    assert!(Message::decode(datagram).is_err());

    let _bug = select(Some("port-zero"));
    assert_eq!(Message::decode(datagram).is_ok(), ENABLED);
}
