//! The fixed-size compact encodings of addresses, contacts and ids (BEP 5, "Contact Encoding"; BEP 32).

use super::bencode;
use crate::Id;
use crate::bencode::{Decoder, List, Raw, Value};
use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV4, SocketAddrV6};
use std::slice;

mod sealed {
    pub trait Sealed {}
    impl Sealed for std::net::SocketAddrV4 {}
    impl Sealed for std::net::SocketAddrV6 {}
}

/// A socket address of one family: [`SocketAddrV4`] or [`SocketAddrV6`].
pub trait Endpoint:
    sealed::Sealed + Copy + Ord + fmt::Debug + fmt::Display + Into<SocketAddr>
{
    /// The size of the compact form: the address followed by the port, both big-endian.
    const LEN: usize;

    /// Decodes a compact form of [`Endpoint::LEN`] bytes, without checking that the address is contactable.
    fn read(bytes: &[u8]) -> Option<Self>;

    /// Appends the compact form, which omits the IPv6 flow label and scope id.
    fn write(self, out: &mut Vec<u8>);

    /// Returns this address with a different port.
    fn with_port(self, port: u16) -> Self;

    /// Returns the IP address.
    #[inline]
    fn ip_address(self) -> IpAddr {
        self.into().ip()
    }

    /// Returns whether a datagram can be sent to this address. That excludes port 0 and unspecified, multicast and
    /// broadcast addresses, as well as IPv4-mapped IPv6 addresses, which the IPv6 DHT cannot reach.
    ///
    /// Private and loopback addresses are contactable; whether to use them is the node's policy.
    fn is_contactable(self) -> bool;

    /// Returns a response's contacts of this family.
    fn contacts<'a>(reply: &super::Reply<'a>) -> Option<Contacts<'a, Self>>;

    /// Sets a response's contacts of this family.
    fn put_contacts<'a>(reply: &mut super::Reply<'a>, contacts: Contacts<'a, Self>);

    /// Sets a response's peers to addresses of this family.
    fn put_peers<'a>(reply: &mut super::Reply<'a>, peers: &'a [Self]);
}

impl Endpoint for SocketAddrV4 {
    const LEN: usize = 6;

    #[inline]
    fn read(bytes: &[u8]) -> Option<SocketAddrV4> {
        let [a, b, c, d, high, low] = *bytes else {
            return None;
        };
        let port = u16::from_be_bytes([high, low]);
        Some(SocketAddrV4::new(Ipv4Addr::new(a, b, c, d), port))
    }

    #[inline]
    fn write(self, out: &mut Vec<u8>) {
        let [a, b, c, d] = self.ip().octets();
        let [high, low] = self.port().to_be_bytes();
        out.extend_from_slice(&[a, b, c, d, high, low]);
    }

    #[inline]
    fn with_port(mut self, port: u16) -> SocketAddrV4 {
        self.set_port(port);
        self
    }

    #[inline]
    fn is_contactable(self) -> bool {
        let ip = self.ip();
        self.port() != 0 && !ip.is_unspecified() && !ip.is_multicast() && !ip.is_broadcast()
    }

    #[inline]
    fn contacts<'a>(reply: &super::Reply<'a>) -> Option<Contacts<'a, Self>> {
        reply.nodes
    }

    #[inline]
    fn put_contacts<'a>(reply: &mut super::Reply<'a>, contacts: Contacts<'a, Self>) {
        reply.nodes = Some(contacts);
    }

    #[inline]
    fn put_peers<'a>(reply: &mut super::Reply<'a>, peers: &'a [Self]) {
        reply.peers = peers.into();
    }
}

impl Endpoint for SocketAddrV6 {
    const LEN: usize = 18;

    #[inline]
    fn read(bytes: &[u8]) -> Option<SocketAddrV6> {
        let (ip, port) = bytes.split_first_chunk::<16>()?;
        let port = u16::from_be_bytes(port.try_into().ok()?);
        Some(SocketAddrV6::new(Ipv6Addr::from(*ip), port, 0, 0))
    }

    #[inline]
    fn write(self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.ip().octets());
        out.extend_from_slice(&self.port().to_be_bytes());
    }

    #[inline]
    fn with_port(mut self, port: u16) -> SocketAddrV6 {
        self.set_port(port);
        self
    }

    #[inline]
    fn is_contactable(self) -> bool {
        let ip = self.ip();
        let is_ipv4 = ip.to_ipv4_mapped().is_some();
        self.port() != 0 && !ip.is_unspecified() && !ip.is_multicast() && !is_ipv4
    }

    #[inline]
    fn contacts<'a>(reply: &super::Reply<'a>) -> Option<Contacts<'a, Self>> {
        reply.nodes6
    }

    #[inline]
    fn put_contacts<'a>(reply: &mut super::Reply<'a>, contacts: Contacts<'a, Self>) {
        reply.nodes6 = Some(contacts);
    }

    #[inline]
    fn put_peers<'a>(reply: &mut super::Reply<'a>, peers: &'a [Self]) {
        reply.peers = peers.into();
    }
}

/// Decodes a compact address, inferring the family from its length.
#[inline]
pub(super) fn any_address(bytes: &[u8]) -> Option<SocketAddr> {
    match bytes.len() {
        SocketAddrV4::LEN => SocketAddrV4::read(bytes).map(SocketAddr::V4),
        SocketAddrV6::LEN => SocketAddrV6::read(bytes).map(SocketAddr::V6),
        _ => None,
    }
}

/// A DHT node's id and address. An IPv4 contact takes 26 bytes, the same as its compact form.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Contact<A> {
    /// The node id.
    pub id: Id,
    /// The node's address.
    pub address: A,
}

/// A node of the IPv4 DHT.
pub type ContactV4 = Contact<SocketAddrV4>;
/// A node of the IPv6 DHT.
pub type ContactV6 = Contact<SocketAddrV6>;

impl<A: Endpoint> Contact<A> {
    /// The size of the compact form (BEP 5, "Compact node info"): id, address and port. 26 bytes for IPv4, 38 for IPv6.
    pub const LEN: usize = Id::LEN + A::LEN;

    /// Decodes a compact form of [`Contact::LEN`] bytes, without checking that the address is contactable.
    #[inline]
    pub fn read(bytes: &[u8]) -> Option<Contact<A>> {
        let (id, address) = bytes.split_first_chunk::<{ Id::LEN }>()?;
        let id = Id::new(*id);
        A::read(address).map(|address| Contact { id, address })
    }

    /// Appends the compact form.
    #[inline]
    pub fn write(self, out: &mut Vec<u8>) {
        out.extend_from_slice(self.id.as_bytes());
        self.address.write(out);
    }
}

/// The contacts in a response (`nodes`, or BEP 32's `nodes6`): either received bytes or a slice to send.
///
/// Trailing bytes after the last complete contact are ignored, as in deployed implementations.
#[derive(Clone, Copy)]
pub struct Contacts<'a, A>(Form<'a, Contact<A>>);

/// The ids in a response (BEP 51's `samples`): either received bytes or a slice to send. Trailing bytes after the last
/// complete id are ignored.
#[derive(Clone, Copy)]
pub struct Ids<'a>(Form<'a, Id>);

/// The representation shared by received and outgoing lists.
#[derive(Clone, Copy)]
enum Form<'a, T> {
    Compact(&'a [u8]),
    Slice(&'a [T]),
}

impl<T> Form<'_, T> {
    fn count(&self, size: usize) -> usize {
        match self {
            Form::Compact(bytes) => bytes.len() / size,
            Form::Slice(slice) => slice.len(),
        }
    }

    /// Appends the list. Received bytes are written verbatim.
    fn write(&self, out: &mut Vec<u8>, write: impl Fn(&T, &mut Vec<u8>)) {
        match self {
            Form::Compact(bytes) => out.extend_from_slice(bytes),
            Form::Slice(slice) => slice.iter().for_each(|item| write(item, out)),
        }
    }

    fn byte_len(&self, size: usize) -> usize {
        match self {
            Form::Compact(bytes) => bytes.len(),
            Form::Slice(slice) => slice.len() * size,
        }
    }
}

/// Iterates over either variant of a [`Form`] without boxing.
fn iterate<'a, T: Copy + 'a>(
    form: Form<'a, T>,
    size: usize,
    read: impl Fn(&'a [u8]) -> Option<T> + 'a,
) -> impl Iterator<Item = T> + 'a {
    let (bytes, slice): (&'a [u8], &'a [T]) = match form {
        Form::Compact(bytes) => (bytes, &[]),
        Form::Slice(slice) => (&[], slice),
    };
    let received = bytes.chunks_exact(size).filter_map(read);
    received.chain(slice.iter().copied())
}

impl<'a, A: Endpoint> Contacts<'a, A> {
    /// Wraps contacts in compact form.
    pub fn compact(bytes: &'a [u8]) -> Contacts<'a, A> {
        Contacts(Form::Compact(bytes))
    }

    /// Returns the list without its last `count` contacts.
    pub fn without_last(&self, count: usize) -> Contacts<'a, A> {
        let retained = self.count().saturating_sub(count);
        Contacts(match self.0 {
            Form::Compact(bytes) => Form::Compact(&bytes[..retained * Contact::<A>::LEN]),
            Form::Slice(slice) => Form::Slice(&slice[..retained]),
        })
    }

    /// Returns the number of contacts, including uncontactable ones.
    pub fn count(&self) -> usize {
        self.0.count(Contact::<A>::LEN)
    }

    /// Iterates over the contacts, skipping uncontactable ones.
    pub fn iter(&self) -> impl Iterator<Item = Contact<A>> + use<'a, A> {
        iterate(self.0, Contact::<A>::LEN, Contact::read)
            .filter(|contact| contact.address.is_contactable())
    }

    pub(super) fn byte_len(&self) -> usize {
        self.0.byte_len(Contact::<A>::LEN)
    }

    pub(super) fn write(&self, out: &mut Vec<u8>) {
        self.0.write(out, |contact, out| contact.write(out));
    }
}

impl<'a> Ids<'a> {
    /// Wraps ids in compact form.
    pub fn compact(bytes: &'a [u8]) -> Ids<'a> {
        Ids(Form::Compact(bytes))
    }

    /// Returns the number of ids.
    pub fn count(&self) -> usize {
        self.0.count(Id::LEN)
    }

    /// Iterates over the ids.
    pub fn iter(&self) -> impl Iterator<Item = Id> + 'a {
        iterate(self.0, Id::LEN, Id::from_slice)
    }

    pub(super) fn byte_len(&self) -> usize {
        self.0.byte_len(Id::LEN)
    }

    pub(super) fn write(&self, out: &mut Vec<u8>) {
        self.0
            .write(out, |id, out| out.extend_from_slice(id.as_bytes()));
    }
}

impl<'a, A> From<&'a [Contact<A>]> for Contacts<'a, A> {
    fn from(contacts: &'a [Contact<A>]) -> Contacts<'a, A> {
        Contacts(Form::Slice(contacts))
    }
}

impl<'a> From<&'a [Id]> for Ids<'a> {
    fn from(ids: &'a [Id]) -> Ids<'a> {
        Ids(Form::Slice(ids))
    }
}

/// The peers in a `get_peers` response (`values`): either received bytes or a slice to send.
///
/// A received list may mix both families (BEP 32, "values"); elements that are not valid addresses are skipped. Some
/// clients pack several IPv4 peers into one string, inside the list or in place of it. The type of an outgoing list
/// restricts it to one family.
#[derive(Clone, Copy)]
pub struct Peers<'a>(PeersForm<'a>);

#[derive(Clone, Copy)]
enum PeersForm<'a> {
    List(Raw<'a>),
    Packed(&'a [u8]),
    V4(&'a [SocketAddrV4]),
    V6(&'a [SocketAddrV6]),
}

impl<'a> Peers<'a> {
    /// No peers.
    pub const NONE: Peers<'static> = Peers(PeersForm::V4(&[]));

    pub(super) fn read(value: Option<Value<'a>>) -> Peers<'a> {
        match value {
            Some(Value::List(list)) => Peers(PeersForm::List(list)),
            Some(Value::Bytes(bytes)) => Peers(PeersForm::Packed(bytes)),
            _ => Peers::NONE,
        }
    }

    /// Iterates over the peers, skipping uncontactable ones.
    pub fn iter(&self) -> PeersIter<'a> {
        PeersIter(match self.0 {
            PeersForm::List(list) => {
                let mut decoder = list.decoder();
                match decoder.list() {
                    Ok(()) => PeersIterForm::List(decoder, &[]),
                    // Unreachable: the value was already decoded as a list.
                    Err(_) => PeersIterForm::V4([].iter()),
                }
            }
            PeersForm::Packed(bytes) => PeersIterForm::Packed(bytes),
            PeersForm::V4(peers) => PeersIterForm::V4(peers.iter()),
            PeersForm::V6(peers) => PeersIterForm::V6(peers.iter()),
        })
    }

    /// Returns whether the response has no peer list.
    pub(super) fn is_absent(&self) -> bool {
        match self.0 {
            PeersForm::List(_) | PeersForm::Packed(_) => false,
            PeersForm::V4(peers) => peers.is_empty(),
            PeersForm::V6(peers) => peers.is_empty(),
        }
    }

    /// Drops trailing peers until the list is at least `bytes` shorter. Returns `None` if there are too few, or if this
    /// is a received list.
    pub(super) fn without_last(self, bytes: usize) -> Option<Peers<'a>> {
        // Each list element includes the length prefix `6:` or `18:`.
        let fewer = |have: usize, size: usize| have.checked_sub(bytes.div_ceil(size));
        Some(Peers(match self.0 {
            PeersForm::List(_) | PeersForm::Packed(_) => return None,
            PeersForm::V4(peers) => {
                PeersForm::V4(&peers[..fewer(peers.len(), SocketAddrV4::LEN + 2)?])
            }
            PeersForm::V6(peers) => {
                PeersForm::V6(&peers[..fewer(peers.len(), SocketAddrV6::LEN + 3)?])
            }
        }))
    }

    pub(super) fn write(&self, out: &mut Vec<u8>) {
        fn write_peers<A: Endpoint>(peers: &[A], list: &mut List<'_>) {
            for peer in peers {
                list.bytes_with(A::LEN, |out| peer.write(out));
            }
        }
        match self.0 {
            PeersForm::List(list) => out.extend_from_slice(list.bytes()),
            PeersForm::Packed(bytes) => bencode::write_bytes(out, bytes),
            PeersForm::V4(peers) => bencode::write_list(out, |list| write_peers(peers, list)),
            PeersForm::V6(peers) => bencode::write_list(out, |list| write_peers(peers, list)),
        }
    }
}

/// An iterator over [`Peers`].
#[derive(Clone, Debug)]
pub struct PeersIter<'a>(PeersIterForm<'a>);

#[derive(Clone, Debug)]
enum PeersIterForm<'a> {
    /// The rest of the list, and the rest of a packed string in it.
    List(Decoder<'a>, &'a [u8]),
    Packed(&'a [u8]),
    V4(slice::Iter<'a, SocketAddrV4>),
    V6(slice::Iter<'a, SocketAddrV6>),
}

impl Iterator for PeersIter<'_> {
    type Item = SocketAddr;

    #[inline]
    fn next(&mut self) -> Option<SocketAddr> {
        loop {
            let address = match &mut self.0 {
                PeersIterForm::List(_, packed) if !packed.is_empty() => unpack(packed),
                PeersIterForm::List(decoder, packed) => match decoder.element() {
                    Ok(Some(Value::Bytes(bytes))) => any_address(bytes).or_else(|| {
                        *packed = bytes;
                        unpack(packed)
                    }),
                    Ok(Some(_)) => None,
                    Ok(None) | Err(_) => return None,
                },
                PeersIterForm::Packed([]) => return None,
                PeersIterForm::Packed(bytes) => unpack(bytes),
                PeersIterForm::V4(peers) => peers.next().map(|peer| Some(SocketAddr::V4(*peer)))?,
                PeersIterForm::V6(peers) => peers.next().map(|peer| Some(SocketAddr::V6(*peer)))?,
            };
            let is_contactable = address.is_some_and(|address| match address {
                SocketAddr::V4(address) => address.is_contactable(),
                SocketAddr::V6(address) => address.is_contactable(),
            });
            if is_contactable {
                return address;
            }
        }
    }
}

/// Removes the first peer from a packed string of IPv4 peers. Discards a string whose length is not a multiple of the
/// peer size.
fn unpack(bytes: &mut &[u8]) -> Option<SocketAddr> {
    let packed = std::mem::take(bytes);
    if !packed.len().is_multiple_of(SocketAddrV4::LEN) {
        return None;
    }
    let (first, rest) = packed.split_at_checked(SocketAddrV4::LEN)?;
    *bytes = rest;
    SocketAddrV4::read(first).map(SocketAddr::V4)
}

impl<'a> From<&'a [SocketAddrV4]> for Peers<'a> {
    fn from(peers: &'a [SocketAddrV4]) -> Peers<'a> {
        Peers(PeersForm::V4(peers))
    }
}

impl<'a> From<&'a [SocketAddrV6]> for Peers<'a> {
    fn from(peers: &'a [SocketAddrV6]) -> Peers<'a> {
        Peers(PeersForm::V6(peers))
    }
}

/// Implements equality by contents, so that received and outgoing lists can be compared.
macro_rules! eq_by_contents {
    ($($head:tt)*) => {
        impl $($head)* {
            fn eq(&self, other: &Self) -> bool {
                self.iter().eq(other.iter())
            }
        }
    };
}

eq_by_contents!(<A: Endpoint> PartialEq for Contacts<'_, A>);
eq_by_contents!(PartialEq for Ids<'_>);
eq_by_contents!(PartialEq for Peers<'_>);

impl<A: Endpoint> Eq for Contacts<'_, A> {}
impl Eq for Ids<'_> {}
impl Eq for Peers<'_> {}

impl<A: Endpoint> fmt::Debug for Contacts<'_, A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}

impl fmt::Debug for Ids<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}

impl fmt::Debug for Peers<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}
