//! Bencode (BEP 3) as a tree with a recursive parser, against which the decoder is run on corrupt input and at its limits.

use super::{Checked, expect};
use holdfast_kademlia::bencode::{self, DEPTH_LIMIT, Decoder, ELEMENT_LIMIT, Raw, Value};
use holdfast_sim::draw::SeededRng;

const INPUTS: u32 = 300;

#[derive(Clone, Debug, PartialEq)]
pub enum Term {
    Integer(String),
    Bytes(Vec<u8>),
    List(Vec<Term>),
    Dictionary(Vec<(Vec<u8>, Term)>),
}

impl Term {
    pub fn number(number: impl Into<i128>) -> Term {
        Term::Integer(number.into().to_string())
    }

    pub fn text(text: &str) -> Term {
        Term::Bytes(text.into())
    }

    pub fn random(length: u64, rng: &mut SeededRng) -> Term {
        Term::Bytes((0..length).map(|_| rng.bits() as u8).collect())
    }

    pub fn draw(depth: u32, rng: &mut SeededRng) -> Term {
        let count = rng.range(0, 4);
        match rng.range(0, if depth == 0 { 2 } else { 4 }) {
            0 => {
                let base = *rng.pick(&[0, 0, 0, 10, 65_535, i64::MAX, i64::MIN]);
                Term::number(i128::from(base) + i128::from(rng.range(0, 3)) - 1)
            }
            1 => Term::random(*rng.pick(&[0, 1, 2, 9, 10, 19, 21, 99, 100]), rng),
            2 => Term::List((0..count).map(|_| Term::draw(depth - 1, rng)).collect()),
            _ => {
                let entry = |_| {
                    (
                        rng.pick(&["", "a", "ab", "b", "c"]).as_bytes().to_vec(),
                        Term::draw(depth - 1, rng),
                    )
                };
                Term::Dictionary((0..count).map(entry).collect())
            }
        }
    }

    pub fn encode(&self) -> Vec<u8> {
        let string = |bytes: &[u8]| [format!("{}:", bytes.len()).as_bytes(), bytes].concat();
        let (head, parts) = match self {
            Term::Bytes(bytes) => return string(bytes),
            Term::Integer(digits) => (b'i', vec![digits.as_bytes().to_vec()]),
            Term::List(terms) => (b'l', terms.iter().map(Term::encode).collect()),
            Term::Dictionary(entries) => (
                b'd',
                entries
                    .iter()
                    .flat_map(|(key, term)| [string(key), term.encode()])
                    .collect(),
            ),
        };
        [vec![head], parts.concat(), vec![b'e']].concat()
    }

    pub fn is_canonical(&self) -> bool {
        match self {
            Term::List(terms) => terms.iter().all(Term::is_canonical),
            Term::Dictionary(entries) => {
                entries.is_sorted_by(|a, b| a.0 < b.0)
                    && entries.iter().all(|(_, term)| term.is_canonical())
            }
            _ => true,
        }
    }

    /// Parses exactly one value within the decoder's limits.
    pub fn parse(mut input: &[u8]) -> Option<Term> {
        let mut elements = 0;
        let term = Term::parse_next(&mut input, DEPTH_LIMIT, &mut elements)?;
        (input.is_empty() && elements <= ELEMENT_LIMIT).then_some(term)
    }

    fn parse_next(input: &mut &[u8], levels: usize, elements: &mut usize) -> Option<Term> {
        *elements += 1;
        let original = *input;
        let first = *original.first()?;
        if first != b'l' && first != b'd' {
            let (start, terminator) = if first == b'i' { (1, b'e') } else { (0, b':') };
            let end = original.iter().position(|byte| *byte == terminator)?;
            let digits = std::str::from_utf8(&original[start..end]).ok()?;
            let number = digits
                .parse::<i128>()
                .ok()
                .filter(|number| number.to_string() == digits)?;
            *input = &original[end + 1..];
            return Some(match first {
                b'i' => Term::number(number),
                _ => Term::Bytes(input.split_off(..usize::try_from(number).ok()?)?.to_vec()),
            });
        }
        let levels = levels.checked_sub(1)?;
        let mut terms = Vec::new();
        *input = &original[1..];
        while *input.first()? != b'e' {
            terms.push(Term::parse_next(input, levels, elements)?);
        }
        input.split_off(..1)?;
        if first == b'l' {
            return Some(Term::List(terms));
        }
        let entries = terms.chunks(2).map(|entry| match entry {
            [Term::Bytes(key), term] => Some((key.clone(), term.clone())),
            _ => None,
        });
        entries.collect::<Option<_>>().map(Term::Dictionary)
    }

    /// Converts what the decoder returns.
    fn of(value: Value<'_>) -> Result<Term, bencode::Error> {
        Ok(match value {
            Value::Bytes(bytes) => Term::Bytes(bytes.to_vec()),
            Value::Integer(integer) => {
                let digits = String::from_utf8_lossy(integer.digits()).into_owned();
                integer.to_i64().map_or(Term::Integer(digits), Term::number)
            }
            Value::List(raw) => {
                let mut decoder = raw.decoder();
                let mut terms = Vec::new();
                decoder.list()?;
                while let Some(element) = decoder.element()? {
                    terms.push(Term::of(element)?);
                }
                Term::List(terms)
            }
            Value::Dictionary(raw) => {
                let mut decoder = raw.decoder();
                let mut entries = Vec::new();
                decoder.dictionary()?;
                while let Some(key) = decoder.key()? {
                    entries.push((key.to_vec(), Term::of(decoder.value()?)?));
                }
                Term::Dictionary(entries)
            }
        })
    }
}

fn draw_input(round: u32, rng: &mut SeededRng) -> Vec<u8> {
    let leaf = Term::draw(0, rng).encode();
    if round < 3 {
        return [
            &b"l"[..],
            &b"0:".repeat(ELEMENT_LIMIT - 3 + round as usize),
            &leaf,
            b"e",
        ]
        .concat();
    }
    if round < 9 {
        let depth = DEPTH_LIMIT - 1 + round as usize % 3;
        let heads = Vec::from_iter((0..depth).map(|_| *rng.pick(&["l", "d1:a"])));
        return [heads.concat().into_bytes(), leaf, vec![b'e'; depth]].concat();
    }
    let mut bytes = Term::draw(3, rng).encode();
    let at = rng
        .magnitude(1, bytes.len() as u64 + 1)
        .min(bytes.len() as u64) as usize
        - 1;
    let byte = *rng.pick(b"0019:/-eild");
    match rng.range(0, 7) {
        0 => bytes.truncate(at),
        1 => bytes[at] = byte,
        2 => bytes.insert(at, byte),
        3 => bytes.push(byte),
        4 => bytes = [&bytes[..at], &bytes[at + 1..]].concat(),
        _ => {}
    }
    bytes
}

pub fn check(rng: &mut SeededRng) -> Checked {
    for round in 0..INPUTS {
        let input = draw_input(round, rng);
        let term = Term::parse(&input);
        let expected = term.as_ref().map(Term::is_canonical);
        let actual = Raw::parse(&input).ok().map(Raw::is_canonical);
        expect(
            "whether bencode is accepted and canonical",
            (expected, &input),
            (actual, &input),
        )?;
        let Some(term) = term else { continue };
        expect(
            "decoded bencode",
            Ok(&term),
            Decoder::new(&input).value().and_then(Term::of).as_ref(),
        )?;
        let entered = [
            Decoder::new(&input).list().is_ok(),
            Decoder::new(&input).dictionary().is_ok(),
        ];
        expect(
            "whether a value is a list or a dictionary",
            [input[0] == b'l', input[0] == b'd'],
            entered,
        )?;

        let mut encoded = Vec::new();
        match &term {
            Term::Bytes(bytes) => bencode::write_bytes(&mut encoded, bytes),
            Term::Integer(digits) => match digits.parse() {
                Ok(number) => bencode::write_integer(&mut encoded, number),
                Err(_) => continue,
            },
            _ => continue,
        }
        expect("encoded bencode", input, encoded)?;
    }
    Ok(())
}
