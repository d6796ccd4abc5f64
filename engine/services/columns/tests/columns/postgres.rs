//! A minimal client of PostgreSQL's simple query protocol.
#![allow(clippy::disallowed_methods, clippy::disallowed_types)]

use crate::Node;
use std::{
    io::{BufReader, Read, Write},
    net::TcpStream,
};

pub type Rows = Vec<Vec<Option<String>>>;

/// The message of an `ErrorResponse`.
#[derive(Debug)]
pub struct Rejected(pub String);

pub struct Client(BufReader<TcpStream>);

impl Client {
    pub fn connect(node: &Node, parameters: &[(&str, &str)]) -> Result<Client, Rejected> {
        let stream = TcpStream::connect(("127.0.0.1", node.postgres)).expect("the node listens");
        let mut client = Client(BufReader::new(stream));
        let parameters: Vec<String> = parameters
            .iter()
            .map(|(name, value)| format!("{name}\0{value}\0"))
            .collect();
        client.send(&[(
            "",
            &format!(
                "\0\x03\0\0user\0ada\0database\0shop\0{}\0",
                parameters.concat()
            ),
        )]);
        client.response("").map(|_| client)
    }

    /// Returns the rows of the last statement. Each row of `COPY TO` is one value.
    pub fn query(&mut self, sql: &str) -> Result<Rows, Rejected> {
        self.copy(sql, "")
    }

    /// Like `query`, with the data for `COPY FROM STDIN`.
    pub fn copy(&mut self, sql: &str, data: &str) -> Result<Rows, Rejected> {
        self.send(&[("Q", &format!("{sql}\0"))]);
        self.response(data)
    }

    fn send(&mut self, messages: &[(&str, &str)]) {
        let encode = |(kind, body): &(&str, &str)| {
            [
                kind.as_bytes(),
                &(body.len() as u32 + 4).to_be_bytes(),
                body.as_bytes(),
            ]
            .concat()
        };
        let bytes: Vec<u8> = messages.iter().flat_map(encode).collect();
        self.0
            .get_mut()
            .write_all(&bytes)
            .expect("the connection is open");
    }

    fn response(&mut self, data: &str) -> Result<Rows, Rejected> {
        let mut rows = Rows::new();
        let mut error = None;
        let mut head = [0; 5];
        while self.0.read_exact(&mut head).is_ok() {
            let [kind, length @ ..] = head;
            let mut body = vec![0; u32::from_be_bytes(length) as usize - 4];
            self.0
                .read_exact(&mut body)
                .expect("the message is complete");
            match kind {
                b'T' => rows.clear(),
                b'D' => rows.push(values(&body[2..])),
                b'd' => rows.push(vec![String::from_utf8(body).ok()]),
                b'G' => self.send(&[("d", data), ("c", "")]),
                b'E' => error = Some(Rejected(String::from_utf8_lossy(&body).into_owned())),
                b'Z' => return error.map_or(Ok(rows), Err),
                _ => {}
            }
        }
        Err(error.expect("the node says why it closes a connection"))
    }
}

fn values(mut bytes: &[u8]) -> Vec<Option<String>> {
    let mut values = Vec::new();
    while let Some((length, rest)) = bytes.split_first_chunk() {
        let length = usize::try_from(i32::from_be_bytes(*length)).ok();
        values.push(length.map(|length| String::from_utf8_lossy(&rest[..length]).into_owned()));
        bytes = &rest[length.unwrap_or(0)..];
    }
    values
}
