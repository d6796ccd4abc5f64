//! The names that a query finds.

use crate::{
    bytes::seeded,
    harness::{Harness, library, messages, query},
};
use holdfast_gnutella::{Config, Keywords, Role, Sha1, wire::kind};
use proptest::{collection::vec, prelude::*};

/// Whether a query gets through an ultrapeer to a leaf with this file, and is answered.
fn is_found(name: &str, text: &str) -> bool {
    let mut ultrapeer = Harness::new(Role::Ultrapeer);
    let mut leaf = Harness::at(
        "7.7.7.77:7",
        Config {
            role: Role::Leaf,
            compresses: false,
            table_bits: 12,
            ..Config::default()
        },
    );
    leaf.share(&[name]);
    let up = leaf.call("9.9.9.9:6346");
    let down = ultrapeer.accept("7.7.7.77:1");
    let requester = ultrapeer.ultrapeer("8.8.8.8:1");
    for round in 0..4 {
        ultrapeer.give(down, &leaf.take(up));
        if round == 2 {
            ultrapeer.give(requester, &query(1, 1, 0, text));
        }
        leaf.give(up, &ultrapeer.take(down));
    }
    messages(&ultrapeer.take(requester))
        .iter()
        .any(|(header, _)| header.kind == kind::HIT)
}

#[test]
fn file_name_matching_ignores_case_accents_and_punctuation() {
    for (name, text) in [
        ("Quiet_River-Song(live).OGG", "song QUIET"),
        ("Rivers of Babylon.ogg", "river"),
        ("Beyoncé – Déjà Vu.mp3", "beyonce deja vu"),
        ("Cafe\u{301}.txt", "CAFÉ"),
        ("Straße.pdf", "strasse"),
        ("ВОЙНА и мир.epub", "война"),
        ("ΟΔΥΣΣΕΥΣ.txt", "Οδυσσευς"),
        ("東京の夜景2024.jpg", "夜景"),
        ("한국어 사전.pdf", "사전"),
        ("방탄소년단.mp3", "방탄"),
        ("Don't Stop Me Now.mp3", "dont stop"),
        ("It’s My Life.mp3", "it's my life"),
        ("AC_DC - Thunder.mp3", "acdc"),
        ("R.E.M. - Drive.mp3", "rem drive"),
        ("Show.S01E02.1080p.mkv", "s01 e02 1080"),
        ("MyHolidayPhotos2019.zip", "holiday 2019"),
        ("Łódź ışık.jpg", "lodz isik"),
        ("U2 - One.mp3", "u2"),
        ("ＦＵＬＬ ｗｉｄｔｈ.txt", "full"),
        ("report.final.v2.pdf", "*.pdf"),
    ] {
        assert!(is_found(name, text), "{text} in {name}");
    }
    for (name, text) in [
        ("river song.txt", "river sea"),
        ("song.txt", "son"),
        ("a b c.txt", "a"),
        ("東京.jpg", "京都"),
    ] {
        assert!(!is_found(name, text), "{text} in {name}");
    }
}

#[test]
fn sha1_parses_from_base32_hex_and_urn_forms() {
    let sha1: Sha1 = "HA6MGLRCGLTCV5T2SU6BFLSLRCHKGTMR".parse().expect("base32");
    let hex = data_encoding::HEXLOWER.encode(&sha1.0);
    for text in [
        sha1.urn(),
        sha1.urn().to_lowercase(),
        hex,
        format!("urn:bitprint:{sha1}.{}", "A".repeat(39)),
    ] {
        assert_eq!(text.parse(), Ok(sha1), "{text}");
    }
    assert!("urn:sha1:HA6M".parse::<Sha1>().is_err());
}

proptest! {
    #![proptest_config(seeded(256))]

    #[test]
    fn index_search_matches_a_linear_scan(names in vec("[abBé1東' .]{0,24}", 0..40), text in "[abé東 ]{2,9}") {
        let library = library(&names.iter().map(String::as_str).collect::<Vec<_>>());
        if let Some(keywords) = Keywords::new(&text, None) {
            let scanned = (0..).zip(&names).filter(|(_, name)| keywords.matches(name, None)).map(|(index, _)| index);
            let mut found = library.search(&keywords, usize::MAX);
            found.sort_unstable();
            prop_assert_eq!(found, scanned.collect::<Vec<u32>>());
        }
    }
}
