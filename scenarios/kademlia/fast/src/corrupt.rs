//! Random corruption of the messages of untrusted nodes. The result may still be valid: [`grammar`](super::grammar) decides.

use super::grammar::Term;
use holdfast_kademlia::krpc::DATAGRAM_LIMIT_BYTES;
use holdfast_sim::draw::SeededRng;

/// Returns an encoded message with one random change to a field or to its bytes.
pub fn corrupt(datagram: &[u8], rng: &mut SeededRng) -> Vec<u8> {
    let mut message = Term::parse(datagram).expect("the message is well-formed");
    if rng.chance(0.8) {
        corrupt_field(&mut message, rng);
        return message.encode();
    }
    let mut bytes = datagram.to_vec();
    // Prefer the start, since most of a query is padding.
    let at = rng.magnitude(1, bytes.len() as u64) as usize - 1;
    let byte = *rng.pick(b"019:-eild\xff");
    match rng.range(0, 5) {
        0 => bytes.truncate(at),
        1 => bytes[at] = byte,
        2 => bytes.insert(at, byte),
        3 => bytes.push(byte),
        _ => drop(bytes.remove(at)),
    }
    bytes
}

/// Removes, repeats, adds, moves or changes a field of a dictionary, or of a dictionary in it.
fn corrupt_field(dictionary: &mut Term, rng: &mut SeededRng) {
    let Term::Dictionary(entries) = dictionary else {
        return;
    };
    let is_nested = |term: &&mut Term| matches!(term, Term::Dictionary(inner) if !inner.is_empty());
    let nested = entries.iter_mut().map(|entry| &mut entry.1).find(is_nested);
    if let Some(nested) = nested.filter(|_| rng.chance(0.7)) {
        return corrupt_field(nested, rng);
    }
    let at = rng.range(0, entries.len() as u64) as usize;
    match rng.range(0, 10) {
        0 => drop(entries.remove(at)),
        1 => entries.push(entries[at].clone()),
        2 => entries.push((b"x".to_vec(), random_term(rng))),
        3 => rng.shuffle(entries),
        4 => entries[at].1 = random_term(rng),
        5 | 6 => entries[at].1 = misspelled(&entries[at].1, rng),
        _ => entries[at].1 = out_of_range(&entries[at].1, rng),
    }
}

fn random_term(rng: &mut SeededRng) -> Term {
    match rng.range(0, 4) {
        0 => Term::Integer((rng.bits() as i64).to_string()),
        1 => Term::Bytes(vec![b'x'; rng.magnitude(1, 100) as usize]),
        2 => Term::Dictionary(vec![(b"x".to_vec(), random_term(rng))]),
        _ => (0..rng.magnitude(1, 400)).fold(random_term(rng), |term, _| Term::List(vec![term])),
    }
}

/// Returns a value of the same type with a boundary value or another length, up to more than fits in a datagram.
fn out_of_range(term: &Term, rng: &mut SeededRng) -> Term {
    match term {
        Term::Integer(_) => {
            let number: i128 = *rng.pick(&[0, 0, -1, 1 << 16, 1 << 63]);
            Term::Integer(number.to_string())
        }
        Term::Bytes(bytes) => {
            let any = rng.magnitude(1, 2 * DATAGRAM_LIMIT_BYTES as u64) as usize;
            let length = *rng.pick(&[bytes.len().saturating_sub(1), bytes.len() + 1, any]);
            let mut bytes = bytes.clone();
            bytes.resize(length, b'x');
            Term::Bytes(bytes)
        }
        _ => random_term(rng),
    }
}

/// Writes an integer or a string's length in a way that a careless parser reads as the same number.
fn misspelled(term: &Term, rng: &mut SeededRng) -> Term {
    let prefix = *rng.pick(&["0", "00", "-0", "+", " "]);
    let bytes = match term {
        Term::Integer(digits) => format!("i{prefix}{digits}e").into_bytes(),
        Term::Bytes(bytes) if rng.chance(0.5) => {
            let wrapped = (1_u128 << *rng.pick(&[32, 64])) + bytes.len() as u128;
            [format!("{wrapped}:").as_bytes(), bytes].concat()
        }
        _ => [prefix.as_bytes(), &term.encode()].concat(),
    };
    Term::Verbatim(bytes)
}
