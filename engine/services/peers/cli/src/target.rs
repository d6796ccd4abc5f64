//! Parses torrent and item identifiers: IDs and magnet links.

use data_encoding::BASE32_NOPAD;
use holdfast_kademlia::{
    Id, IdError,
    item::mutable_target,
    magnet::{Magnet, MagnetError},
};
use url::Url;

const MAGNET: &str = "magnet:";
/// Prefix of a torrent's SHA-1, in hexadecimal or base 32 (BEP 9).
const SHA1: &str = "urn:btih:";
/// Prefix of a torrent's SHA-256 (BEP 52). The DHT uses its first 20 bytes.
const SHA256: &str = "urn:btmh:1220";

/// The reason why an argument identifies no torrent or item.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum TargetError {
    #[error(transparent)]
    Id(#[from] IdError),
    #[error(transparent)]
    Url(#[from] url::ParseError),
    #[error(transparent)]
    Magnet(#[from] MagnetError),
    #[error(
        "the magnet link does not identify a torrent: expected {SHA1} with 40 hexadecimal digits or 32 base32 \
         characters, or {SHA256} with 64 hexadecimal digits"
    )]
    NoInfoHash,
}

/// Parses a torrent's info-hash: 40 hexadecimal digits or a magnet link.
pub fn torrent(text: &str) -> Result<Id, TargetError> {
    if !is_magnet(text) {
        return Ok(text.parse()?);
    }
    let url = Url::parse(text)?;
    let topics = url.query_pairs();
    let topics = topics.filter(|(key, _)| key == "xt" || key.starts_with("xt."));
    let mut ids = topics.filter_map(|(_, name)| id(&name));
    ids.next().ok_or(TargetError::NoInfoHash)
}

fn id(name: &str) -> Option<Id> {
    if let Some(hash) = name.strip_prefix(SHA1) {
        return hash.parse().ok().or_else(|| from_base32(hash));
    }
    let hash = name.strip_prefix(SHA256)?;
    (hash.len() == 64 && hash.is_ascii()).then(|| hash[..40].parse().ok())?
}

fn from_base32(text: &str) -> Option<Id> {
    let bytes = BASE32_NOPAD.decode(text.to_ascii_uppercase().as_bytes());
    Id::from_slice(&bytes.ok()?)
}

/// An item to look up, identified by its ID or by a BEP 46 magnet link.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Item {
    Id(Id),
    Linked(Magnet),
}

impl Item {
    /// Returns the item's ID and salt. `salt` overrides the salt in the link.
    pub fn name(self, salt: Option<String>) -> (Id, Vec<u8>) {
        let salt = salt.map(String::into_bytes);
        match self {
            Item::Id(id) => (id, salt.unwrap_or_default()),
            Item::Linked(magnet) => {
                let salt = salt.unwrap_or_else(|| magnet.salt().to_vec());
                (mutable_target(magnet.key(), &salt), salt)
            }
        }
    }
}

/// Parses an item's id, 40 hexadecimal digits, or a magnet link of BEP 46.
pub fn item(text: &str) -> Result<Item, TargetError> {
    if is_magnet(text) {
        Ok(Item::Linked(text.parse()?))
    } else {
        Ok(Item::Id(text.parse()?))
    }
}

fn is_magnet(text: &str) -> bool {
    let start = text.get(..MAGNET.len());
    start.is_some_and(|start| start.eq_ignore_ascii_case(MAGNET))
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEX: &str = "c12fe1c06bba254a9dc9f519b335aa7c1367a88a";

    #[test]
    fn torrent_id_parses_from_hex_and_magnet_links() {
        let id: Id = HEX.parse().expect("an id");
        let base32 = "YEX6DQDLXISUVHOJ6UM3GNNKPQJWPKEK";
        for text in [
            HEX.to_owned(),
            format!("magnet:?xt=urn:btih:{HEX}&dn=a+name&tr=udp%3A%2F%2Ft.example"),
            format!("magnet:?dn=x&xt=urn%3Abtih%3A{HEX}"),
            format!("MAGNET:?xt=urn:btih:{}", HEX.to_uppercase()),
            format!("magnet:?xt=urn:btih:{base32}"),
            format!("magnet:?xt=urn:btih:{}", base32.to_lowercase()),
            format!("magnet:?xt=urn:btmh:1220{HEX}{}", "0".repeat(24)),
        ] {
            assert_eq!(torrent(&text), Ok(id), "{text}");
        }
        for invalid in [
            "magnet:",
            "magnet:?dn=x",
            "magnet:?xt=urn:btih:abc",
            "abc",
            "",
        ] {
            assert!(torrent(invalid).is_err(), "{invalid}");
        }
    }

    #[test]
    fn item_id_parses_from_hex_and_magnet_links() {
        let id = HEX.parse().expect("an id");
        assert_eq!(item(HEX), Ok(Item::Id(id)));
        let link = format!("magnet:?xs=urn:btpk:{}&s=6e", "8".repeat(64));
        let linked = item(&link).expect("a link");
        let (first, salt) = linked.clone().name(None);
        assert_eq!(salt, b"n");
        let (other, salt) = linked.name(Some("m".to_owned()));
        assert_eq!(salt, b"m");
        assert_ne!(first, other);
        assert!(item("magnet:?xt=urn:btih:1").is_err());
    }
}
