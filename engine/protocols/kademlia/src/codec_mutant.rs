/// A planted bug in datagram decoding, of a kind seen in real bencode and KRPC decoders. Takes effect only with debug
/// assertions enabled.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum CodecMutant {
    /// Integers with leading zeros and `-0` are accepted.
    LeadingZeros,
    /// A string length wraps around on overflow.
    LengthWraps,
    /// The nesting depth of lists and dictionaries is not limited.
    DepthUnchecked,
    /// An announce with port 0 is accepted and treated as the datagram's source port.
    PortZero,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Message;

    fn is_read(input: &[u8], planted: Option<CodecMutant>) -> bool {
        let datagram = [
            b"d1:ad2:id20:aaaaaaaaaaaaaaaaaaaae1:q4:ping1:t1:t1:y1:q1:z",
            input,
            b"e",
        ]
        .concat();
        Message::decode_planted(&datagram, planted).is_ok()
    }

    #[test]
    fn bencode_mutants_accept_malformed_input() {
        let cases: [(&[u8], CodecMutant); 4] = [
            (b"i007e", CodecMutant::LeadingZeros),
            (b"i-0e", CodecMutant::LeadingZeros),
            (b"18446744073709551619:abc", CodecMutant::LengthWraps),
            (b"i7e", CodecMutant::PortZero),
        ];
        for (input, mutant) in cases {
            let is_wellformed = mutant == CodecMutant::PortZero;
            assert_eq!(is_read(input, None), is_wellformed);
            let is_let_pass = is_wellformed || cfg!(debug_assertions);
            assert_eq!(is_read(input, Some(mutant)), is_let_pass, "{mutant:?}");
        }
    }

    #[test]
    fn only_the_mutant_accepts_an_announce_with_port_zero() {
        let datagram = b"d1:ad2:id20:aaaaaaaaaaaaaaaaaaaa9:info_hash20:bbbbbbbbbbbbbbbbbbbb4:porti0e5:token1:xe\
1:q13:announce_peer1:t1:t1:y1:qe";
        assert!(Message::decode(datagram).is_err());
        let planted = Message::decode_planted(datagram, Some(CodecMutant::PortZero));
        assert_eq!(planted.is_ok(), cfg!(debug_assertions));
    }
}
