//! File names and magnet links, which come from untrusted sources.

use holdfast_gnutella::Sha1;
use holdfast_gnutella_service::{Magnet, file_name};

#[test]
fn remote_file_names_are_sanitized_against_path_traversal() {
    for (remote, expected) in [
        ("song.ogg", Some("song.ogg")),
        ("../../etc/passwd", Some("passwd")),
        ("..\\..\\boot.ini", Some("boot.ini")),
        (" .bashrc", Some("bashrc")),
        ("-rf", Some("rf")),
        ("a\u{1b}[2J\0", Some("a_[2J_")),
        ("..", None),
        ("a/", None),
    ] {
        assert_eq!(file_name(remote).as_deref(), expected, "{remote}");
    }
    let long = file_name(&format!("{}.ogg", "ü".repeat(300))).expect("a name");
    assert!(long.len() <= 200 && long.ends_with("ü.ogg"));
}

#[test]
fn a_magnet_link_gives_hash_and_name() {
    let hash = Sha1([7; 20]);
    let link = format!(
        "magnet:?xt.1=urn:btih:{}&xt.2=urn%3Asha1%3A{hash}&dn=quiet+river%2B.ogg&xl=9",
        "0".repeat(40)
    );
    assert_eq!(
        link.parse(),
        Ok(Magnet {
            hash,
            name: Some("quiet river+.ogg".to_owned())
        })
    );
    assert_eq!(
        format!("MAGNET:?xl=9&amp;XT=URN:SHA1:{hash}").parse(),
        Ok(Magnet { hash, name: None })
    );
    assert_eq!(hash.urn().parse(), Ok(Magnet { hash, name: None }));
    assert!(
        format!("magnet:?xt=urn:btih:{}", "0".repeat(40))
            .parse::<Magnet>()
            .is_err()
    );
}
