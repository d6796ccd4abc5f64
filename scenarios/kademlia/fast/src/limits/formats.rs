//! Checks the parsing of magnet links (BEP 46), ids, key files and saved tables, and ids derived from addresses (BEP 42).

use super::{Checked, expect, random_bytes, swarms, terms::Term};
use crc32c::crc32c;
use holdfast_kademlia::{
    Id, Saved, SavedError,
    bencode::Raw,
    item::SecretKey,
    krpc::{Contact, Endpoint},
    magnet::{self, MAGNET_LIMIT_BYTES, Magnet, MagnetError},
    secure_id,
};
use holdfast_sim::{draw::SeededRng, overlay::Chance};
use std::net::{IpAddr, Ipv4Addr};

const ROUNDS: u32 = 30;
/// Address prefixes, and whether they are local. Those of up to two bytes are for IPv4.
const NETWORKS: [(&[u8], bool); 10] = [
    (&[10], true),
    (&[127], true),
    (&[169, 254], true),
    (&[172, 31], true),
    (&[172, 32], false),
    (&[99], false),
    (&[0x20, 1, 0], false),
    (&[0xfe, 0x80, 0], true),
    (&[0xfd, 0, 0], true),
    (&[0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1], true),
];

fn hex(bytes: &[u8]) -> String {
    let digits = bytes.iter().flat_map(|byte| [byte / 16, byte % 16]);
    digits
        .flat_map(|digit| char::from_digit(u32::from(digit), 16))
        .collect()
}

/// Changes the case of some characters, and percent-encodes a share of them.
fn respell(text: &str, escaped: f64, rng: &mut SeededRng) -> String {
    let spell = |letter: char| {
        let letter = if rng.chance(0.3) {
            letter.to_ascii_uppercase()
        } else {
            letter
        };
        if rng.chance(escaped) {
            format!("%{:02X}", letter as u8)
        } else {
            letter.to_string()
        }
    };
    text.chars().map(spell).collect()
}

/// Applies a fault, if there is one with this number, to a link whose first parameters are the key and the salt.
fn corrupt_link(
    fault: u64,
    scheme: &mut String,
    parameters: &mut Vec<String>,
    salt: &[u8],
    rng: &mut SeededRng,
) -> Option<MagnetError> {
    match fault {
        0 => scheme.pop().map(|_| MagnetError::NotMagnet),
        1 => {
            parameters.remove(0);
            Some(MagnetError::NoKey)
        }
        2 | 3 => {
            parameters.push(parameters[fault as usize - 2].clone());
            Some(MagnetError::Duplicate(["xs", "s"][fault as usize - 2]))
        }
        4..8 => {
            let (at, suffix, error) = *rng.pick(&[
                (0, "0", MagnetError::MalformedKey),
                (0, "%4", MagnetError::MalformedEscape),
                (1, "%4g", MagnetError::MalformedEscape),
                (
                    1,
                    "0",
                    if salt.len() < 64 {
                        MagnetError::MalformedSalt
                    } else {
                        MagnetError::SaltTooLong
                    },
                ),
            ]);
            parameters[at].push_str(suffix);
            Some(error)
        }
        _ => None,
    }
}

fn check_magnet(rng: &mut SeededRng) -> Checked {
    let key: [u8; 32] = random_bytes(rng);
    let salt = &random_bytes::<65>(rng)[..*rng.pick(&[0, 1, 7, 64, 64, 65])];
    let created = Magnet::new(key, salt);
    let mut expected = if salt.len() > 64 {
        Err(MagnetError::SaltTooLong)
    } else {
        Ok((key, salt.to_vec()))
    };
    let parts = |link: Magnet| (*link.key(), link.salt().to_vec());
    expect(
        "a new magnet link",
        expected.clone(),
        created.clone().map(parts),
    )?;
    expect(
        "a printed magnet link",
        created.clone(),
        created.and_then(|link| link.to_string().parse()),
    )?;

    let mut parameters = vec![
        format!(
            "{}={}",
            respell("xs", 0.0, rng),
            respell(&format!("urn:btpk:{}", hex(&key)), 0.1, rng)
        ),
        format!(
            "{}={}",
            respell("s", 0.0, rng),
            respell(&hex(salt), 0.1, rng)
        ),
        (*rng.pick(&["dn=a=b%", "xs=urn:btih:00", "xs=u", "", "xss"])).to_owned(),
    ];
    let mut scheme = respell("magnet:?", 0.0, rng);
    let fault = if expected.is_ok() {
        rng.range(0, 16)
    } else {
        u64::MAX
    };
    let error = corrupt_link(fault, &mut scheme, &mut parameters, salt, rng);
    rng.shuffle(&mut parameters);
    let mut link = scheme + &parameters.join("&");
    if rng.chance(0.2) {
        link.push('&');
        link.push_str(&"x".repeat(MAGNET_LIMIT_BYTES - link.len() + rng.range(0, 2) as usize));
    }
    if let Some(error) = (link.len() > MAGNET_LIMIT_BYTES)
        .then_some(MagnetError::TooLong)
        .or(error)
    {
        expected = Err(error);
    }
    expect(
        "a parsed magnet link",
        (expected, &link),
        (link.parse().map(parts), &link),
    )
}

fn check_pointer(rng: &mut SeededRng) -> Checked {
    let info_hash: [u8; 20] = random_bytes(rng);
    let entry = (b"ih".to_vec(), Term::Bytes(info_hash.to_vec()));
    let mut written = Vec::new();
    magnet::write_pointer(&mut written, info_hash.into());
    expect(
        "a pointer to a torrent",
        Term::Dictionary(vec![entry.clone()]).encode(),
        written,
    )?;

    let mut entries = vec![entry; rng.range(0, 3) as usize];
    let other = *rng.pick(&["ih", "a", "z"]);
    let expected = (entries.len() == 1 && other != "ih").then_some(Id::new(info_hash));
    entries.push((other.into(), Term::draw(1, rng)));
    rng.shuffle(&mut entries);
    let value = Term::Dictionary(entries).encode();
    expect(
        "the torrent that a value points to",
        expected,
        Raw::parse(&value).ok().and_then(magnet::read_pointer),
    )
}

fn check_ids(rng: &mut Chance, test_rng: &mut SeededRng) -> Checked {
    let bytes: [u8; 20] = random_bytes(test_rng);
    let id = Id::new(bytes);
    let text = hex(&bytes);
    expect("a printed id", &text, &id.to_string())?;
    let spellings = [
        respell(&text, 0.0, test_rng),
        text[1..].to_owned(),
        format!("{text}00"),
        format!("g{}", &text[1..]),
    ];
    expect(
        "parsed ids",
        [Some(id), None, None, None],
        spellings.map(|text| text.parse().ok()),
    )?;

    let anywhere = test_rng.range(0, 160) as u32;
    let depth = *test_rng.pick(&[0, 63, 64, 127, 128, 159, anywhere, anywhere]);
    let bit = |id: Id, at: u32| id.as_bytes()[at as usize / 8] & (128 >> (at % 8)) != 0;
    let shared = |other: Id| {
        (0..160)
            .take_while(|at| bit(id, *at) == bit(other, *at))
            .count() as u32
    };
    let other = id.random_at_depth(depth, rng).unwrap_or(id);
    let depths = [
        shared(other),
        id.shared_bits(other),
        shared(id.with_flipped(depth)),
        shared(id.random_with_prefix(depth, rng)).min(depth),
    ];
    expect(
        "the bits that derived ids share with their origin",
        [depth; 4],
        depths,
    )?;
    expect(
        "a bit of an id, its order, and the id at a distance",
        (bit(id, depth), bytes.cmp(other.as_bytes()), other),
        (id.bit(depth), id.cmp(&other), id.distance(other).from(id)),
    )?;
    expect(
        "the ids at the full depth",
        (None, id, 160),
        (
            id.random_at_depth(160, rng),
            id.random_with_prefix(160, rng),
            id.shared_bits(id),
        ),
    )
}

fn check_secure_id(rng: &mut Chance, test_rng: &mut SeededRng) -> Checked {
    let (head, is_local) = *test_rng.pick(&NETWORKS);
    let mut octets: [u8; 16] = random_bytes(test_rng);
    octets[..head.len()].copy_from_slice(head);
    let v4 = Ipv4Addr::new(octets[0], octets[1], octets[2], octets[3]);
    let (ip, mask): (IpAddr, Vec<u8>) = match head.len() {
        1 | 2 => (
            *test_rng.pick(&[IpAddr::V4(v4), IpAddr::V6(v4.to_ipv6_mapped())]),
            vec![0x03, 0x0f, 0x3f, 0xff],
        ),
        _ => (
            IpAddr::from(octets),
            vec![0x01, 0x03, 0x07, 0x0f, 0x1f, 0x3f, 0x7f, 0xff],
        ),
    };
    let matches = |id: Id| {
        let mut masked = Vec::from_iter(octets.iter().zip(&mask).map(|(octet, mask)| octet & mask));
        masked[0] |= id.as_bytes()[19] << 5;
        crc32c(&masked) >> 11
            == u32::from_be_bytes(std::array::from_fn(|at| id.as_bytes()[at])) >> 11
    };
    let id = secure_id::generate(ip, rng);
    let other = id.with_flipped(*test_rng.pick(&[0, 20, 21, 156, 157, 159]));
    expect(
        "whether a generated id matches its address, and whether a changed one matches and is valid",
        (ip, true, matches(other), is_local || matches(other)),
        (
            ip,
            matches(id),
            secure_id::matches(other, ip),
            secure_id::is_valid(other, ip),
        ),
    )
}

fn draw_contacts<A: Endpoint>(
    draw_address: fn(&mut SeededRng) -> (A, bool),
    rng: &mut SeededRng,
) -> Vec<Contact<A>> {
    let draw = |_| {
        let (address, is_host) = draw_address(rng);
        is_host.then(|| Contact {
            id: Id::new(random_bytes(rng)),
            address: address.with_port(1),
        })
    };
    (0..3).filter_map(draw).collect()
}

fn check_saved(rng: &mut SeededRng) -> Checked {
    let saved = Saved {
        id: Id::new(random_bytes(rng)),
        v4: draw_contacts(swarms::draw_v4, rng),
        v6: draw_contacts(swarms::draw_v6, rng),
    };
    let mut file = saved.encode();
    let at = rng.magnitude(1, file.len() as u64) as usize - 1;
    let expected = match rng.range(0, 5) {
        0 => {
            file.truncate(at);
            Err(if at < 12 {
                SavedError::NotOne
            } else {
                SavedError::Damaged
            })
        }
        1 => {
            file[at] ^= 1 << rng.range(0, 8);
            Err(if at < 8 {
                SavedError::NotOne
            } else {
                SavedError::Damaged
            })
        }
        2 => {
            // A file of a faulty writer has a valid checksum.
            let end = file.len() - 1;
            file.splice(end.., rng.pick(&["", "ee", "1:ze", "i1ei1ee"]).bytes());
            let sum = crc32c(&file[12..]);
            file[8..12].copy_from_slice(&sum.to_be_bytes());
            Err(SavedError::Malformed("the dictionary"))
        }
        _ => Ok(saved),
    };
    expect("a saved table", expected, Saved::decode(&file))
}

pub fn check(test_rng: &mut SeededRng) -> Checked {
    let mut rng = Chance::new(test_rng.bits(), 0, 0);
    for _ in 0..ROUNDS {
        check_magnet(test_rng)?;
        check_pointer(test_rng)?;
        check_ids(&mut rng, test_rng)?;
        check_secure_id(&mut rng, test_rng)?;
        check_saved(test_rng)?;
    }
    let seed: [u8; 32] = random_bytes(test_rng);
    let read = SecretKey::from_seed_text(format!("{}\n", hex(&seed)).as_bytes());
    expect(
        "the key in a key file",
        Some(SecretKey::from_seed(&seed).public()),
        read.as_ref().map(SecretKey::public),
    )
}
