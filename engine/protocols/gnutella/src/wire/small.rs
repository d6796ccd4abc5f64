//! Pong, Push, Bye and vendor messages.

use super::{Cursor, WireError, ggep, write_address};
use crate::Guid;
use std::net::SocketAddrV4;

/// The payload of a pong.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pong<'a> {
    /// The host's listen address.
    pub address: SocketAddrV4,
    /// The number of shared files.
    pub files: u32,
    /// The total size of the shared files. An ultrapeer rounds it to a power of two, at least 8.
    pub kilobytes: u32,
    /// A GGEP block, or empty.
    pub extensions: &'a [u8],
}

impl<'a> Pong<'a> {
    /// Decodes a payload.
    ///
    /// # Errors
    /// Fails if the payload is truncated.
    pub fn read(payload: &'a [u8]) -> Result<Pong<'a>, WireError> {
        let mut rest = Cursor(payload);
        match (rest.address(), rest.u32(), rest.u32()) {
            (Some(address), Some(files), Some(kilobytes)) => Ok(Pong {
                address,
                files,
                kilobytes,
                extensions: rest.0,
            }),
            _ => Err(WireError::Malformed("pong")),
        }
    }

    /// Encodes the payload.
    pub fn to_bytes(self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(14 + self.extensions.len());
        write_address(self.address, &mut bytes);
        bytes.extend(self.files.to_le_bytes());
        bytes.extend(self.kilobytes.to_le_bytes());
        bytes.extend_from_slice(self.extensions);
        bytes
    }

    /// Returns whether the pong marks its host as an ultrapeer.
    pub fn is_of_ultrapeer(&self) -> bool {
        (self.kilobytes >= 8 && self.kilobytes.is_power_of_two())
            || ggep::find(self.extensions, "UP").is_some()
    }
}

/// The payload of a push.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Push {
    /// The servent that should open the connection.
    pub servent: Guid,
    /// The file index.
    pub index: u32,
    /// The address to connect to.
    pub address: SocketAddrV4,
}

impl Push {
    /// Decodes a payload, ignoring its extensions.
    ///
    /// # Errors
    /// Fails if the payload is truncated.
    pub fn read(payload: &[u8]) -> Result<Push, WireError> {
        let mut rest = Cursor(payload);
        match (rest.array(), rest.u32(), rest.array::<4>(), rest.u16()) {
            (Some(servent), Some(index), Some(ip), Some(port)) => Ok(Push {
                servent: Guid(servent),
                index,
                address: SocketAddrV4::new(ip.into(), port),
            }),
            _ => Err(WireError::Malformed("push")),
        }
    }

    /// Encodes the payload.
    pub fn to_bytes(self) -> Vec<u8> {
        let ip = self.address.ip().octets();
        let port = self.address.port().to_le_bytes();
        [&self.servent.0[..], &self.index.to_le_bytes(), &ip, &port].concat()
    }
}

/// The payload of a Bye message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bye<'a> {
    /// The status code: 2xx for an orderly shutdown, 4xx for an error by the receiver, 5xx for an error by the sender.
    pub code: u16,
    /// The reason. Headers may follow its first line.
    pub text: &'a [u8],
}

impl<'a> Bye<'a> {
    /// Decodes a payload.
    ///
    /// # Errors
    /// Fails if the status code is missing.
    pub fn read(payload: &'a [u8]) -> Result<Bye<'a>, WireError> {
        let mut rest = Cursor(payload);
        let code = rest.u16().ok_or(WireError::Malformed("bye"))?;
        Ok(Bye {
            code,
            text: rest.until_zero().unwrap_or(rest.0),
        })
    }

    /// Encodes the payload.
    pub fn to_bytes(self) -> Vec<u8> {
        [&self.code.to_le_bytes(), self.text, &[0]].concat()
    }
}

/// The payload of a vendor message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Vendor<'a> {
    /// The vendor code, message selector and version.
    pub name: ([u8; 4], u16, u16),
    /// The data.
    pub data: &'a [u8],
}

impl<'a> Vendor<'a> {
    /// Decodes a payload.
    ///
    /// # Errors
    /// Fails if the payload is truncated.
    pub fn read(payload: &'a [u8]) -> Result<Vendor<'a>, WireError> {
        let mut rest = Cursor(payload);
        match (rest.array(), rest.u16(), rest.u16()) {
            (Some(vendor), Some(number), Some(version)) => Ok(Vendor {
                name: (vendor, number, version),
                data: rest.0,
            }),
            _ => Err(WireError::Malformed("vendor message")),
        }
    }

    /// Encodes the payload.
    pub fn to_bytes(self) -> Vec<u8> {
        let (vendor, number, version) = self.name;
        [
            &vendor[..],
            &number.to_le_bytes(),
            &version.to_le_bytes(),
            self.data,
        ]
        .concat()
    }
}
