//! Pong, push, bye and vendor messages.

use super::{Cursor, WireError, ggep, write_address};
use crate::Guid;
use std::net::SocketAddrV4;

/// The payload of a pong.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pong<'a> {
    /// The address at which the host listens.
    pub address: SocketAddrV4,
    /// The number of its files.
    pub files: u32,
    /// Their size. An ultrapeer rounds it to a power of two, 8 at least.
    pub kilobytes: u32,
    /// A GGEP block, or nothing.
    pub extensions: &'a [u8],
}

impl<'a> Pong<'a> {
    /// Reads a payload.
    ///
    /// # Errors
    /// It is cut short.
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

    /// Returns the payload.
    pub fn to_bytes(self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(14 + self.extensions.len());
        write_address(self.address, &mut bytes);
        bytes.extend(self.files.to_le_bytes());
        bytes.extend(self.kilobytes.to_le_bytes());
        bytes.extend_from_slice(self.extensions);
        bytes
    }

    /// Whether it marks its host as an ultrapeer.
    pub fn is_of_ultrapeer(&self) -> bool {
        (self.kilobytes >= 8 && self.kilobytes.is_power_of_two())
            || ggep::find(self.extensions, "UP").is_some()
    }
}

/// The payload of a push.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Push {
    /// The servent that is to call.
    pub servent: Guid,
    /// The number of the file.
    pub index: u32,
    /// The address that it is to call.
    pub address: SocketAddrV4,
}

impl Push {
    /// Reads a payload, without its extensions.
    ///
    /// # Errors
    /// It is cut short.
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

    /// Returns the payload.
    pub fn to_bytes(self) -> Vec<u8> {
        let (ip, port) = (
            self.address.ip().octets(),
            self.address.port().to_le_bytes(),
        );
        [&self.servent.0[..], &self.index.to_le_bytes(), &ip, &port].concat()
    }
}

/// The payload of a bye.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bye<'a> {
    /// 2xx for an orderly end, 4xx for a fault of the receiver, 5xx for one of the sender.
    pub code: u16,
    /// The reason. Headers may follow its first line.
    pub text: &'a [u8],
}

impl<'a> Bye<'a> {
    /// Reads a payload.
    ///
    /// # Errors
    /// It has no code.
    pub fn read(payload: &'a [u8]) -> Result<Bye<'a>, WireError> {
        let mut rest = Cursor(payload);
        let code = rest.u16().ok_or(WireError::Malformed("bye"))?;
        Ok(Bye {
            code,
            text: rest.until_zero().unwrap_or(rest.0),
        })
    }

    /// Returns the payload.
    pub fn to_bytes(self) -> Vec<u8> {
        [&self.code.to_le_bytes(), self.text, &[0]].concat()
    }
}

/// The payload of a vendor message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Vendor<'a> {
    /// The vendor's code, the message's number and its version.
    pub name: ([u8; 4], u16, u16),
    /// The data.
    pub data: &'a [u8],
}

impl<'a> Vendor<'a> {
    /// Reads a payload.
    ///
    /// # Errors
    /// It is cut short.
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

    /// Returns the payload.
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
