//! Minimal HTTP and y-websocket clients, which can send any update.

use holdfast_crdt::{Document, Reader, put_buffer};
use holdfast_documents::content;
use serde_json::Value;
use std::{
    io::{BufRead, BufReader, Read, Write},
    net::TcpStream,
    time::Duration,
};

fn connect(port: u16, request: &str) -> BufReader<TcpStream> {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).expect("the node is running");
    stream.set_nodelay(true).unwrap();
    stream
        .set_read_timeout(Some(Duration::from_secs(60)))
        .unwrap();
    stream.write_all(request.as_bytes()).unwrap();
    BufReader::new(stream)
}

/// Returns the status and the body of the response, `null` if it has none.
pub fn request(port: u16, method: &str, path: &str, body: &str) -> (u16, Value) {
    let request = format!(
        "{method} /v1/{path} HTTP/1.1\r\nHost: 127.0.0.1:{port}\r\nConnection: close\r\n\
         Content-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    );
    let mut response = String::new();
    connect(port, &request)
        .read_to_string(&mut response)
        .unwrap();

    let (head, body) = response.split_once("\r\n\r\n").expect("a response");
    let body = if body.is_empty() { "null" } else { body };
    (
        head[9..12].parse().unwrap(),
        serde_json::from_str(body).unwrap(),
    )
}

/// A WebSocket connection with its copy of a document.
pub struct Editor {
    stream: BufReader<TcpStream>,
    pub copy: Document,
    pub received_bytes: usize,
}

impl Editor {
    pub fn open(port: u16, name: &str) -> Editor {
        let mut editor = Editor::connect(port, &format!("/v1/documents/{name}"));
        // Sync step 1, with an empty state vector.
        editor.send(0, &[0]);
        editor
    }

    pub fn connect(port: u16, path: &str) -> Editor {
        let request = format!(
            "GET {path} HTTP/1.1\r\nHost: 127.0.0.1:{port}\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\
             Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n"
        );
        let mut stream = connect(port, &request);
        let lines = (&mut stream).lines().map(Result::unwrap);
        let head: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
        assert!(head[0].contains("101"), "{head:?}");

        Editor {
            stream,
            copy: Document::default(),
            received_bytes: 0,
        }
    }

    /// Sends arbitrary messages and a close frame, and waits until the node has closed the connection.
    pub fn send_and_close(mut self, messages: Vec<Vec<u8>>) {
        let frames = messages
            .into_iter()
            .flat_map(frame)
            .chain([0x88, 0x80, 0, 0, 0, 0]);
        self.stream
            .get_mut()
            .write_all(&Vec::from_iter(frames))
            .unwrap();
        // A node that stops reading resets the connection.
        let _ = self.stream.read_to_end(&mut Vec::new());
    }

    pub fn content(&self) -> Value {
        content::of(&self.copy).into()
    }

    pub fn write(&mut self, update: &[u8]) {
        self.copy.apply(update).expect("a valid update");
        self.send(2, update);
    }

    /// Applies the node's updates until the copy has this content.
    pub fn expect(&mut self, content: &Value) {
        while self.content() != *content {
            let message = self.receive();
            assert_ne!(
                message,
                [1, 1, 0],
                "a heartbeat, but {} is not {content}",
                self.content()
            );
            if let [0, 1 | 2, rest @ ..] = &message[..] {
                self.copy.apply(Reader(rest).buffer().unwrap()).unwrap();
            }
        }
    }

    /// Waits for the node's second sync step. Returns the close code if the node disconnects instead.
    pub fn await_sync(&mut self) -> Result<(), u16> {
        const CLOSE: u8 = 0x88;
        loop {
            let is_close = self.stream.fill_buf().unwrap()[0] == CLOSE;
            match self.receive()[..] {
                [high, low, ..] if is_close => return Err(u16::from_be_bytes([high, low])),
                [0, 1, ..] => return Ok(()),
                _ => {}
            }
        }
    }

    /// Returns once the node reports that the edits so far are saved.
    pub fn await_saved(&mut self) {
        const SAVE_STATUS: [u8; 3] = [102, 1, 0];
        self.send(1, &[0, 0]);
        self.send_message(SAVE_STATUS.to_vec());
        while self.receive() != SAVE_STATUS {}
    }

    fn send(&mut self, step: u8, body: &[u8]) {
        let mut message = vec![0, step];
        put_buffer(&mut message, body);
        self.send_message(message);
    }

    fn send_message(&mut self, message: Vec<u8>) {
        self.stream.get_mut().write_all(&frame(message)).unwrap();
    }

    fn receive(&mut self) -> Vec<u8> {
        let mut read = |length: usize| {
            let mut bytes = vec![0; length];
            self.stream
                .read_exact(&mut bytes)
                .expect("the connection stays open");
            bytes
        };
        let number = |bytes: Vec<u8>| {
            bytes
                .iter()
                .fold(0, |sum, byte| sum << 8 | usize::from(*byte))
        };

        let length = match read(2)[1] {
            126 => number(read(2)),
            127 => number(read(8)),
            length => length.into(),
        };
        self.received_bytes += length;
        read(length)
    }
}

/// Returns a binary frame, masked with zeros.
fn frame(message: Vec<u8>) -> Vec<u8> {
    let mut frame = vec![0x82];
    match u16::try_from(message.len()).unwrap() {
        length @ ..126 => frame.push(0x80 | length as u8),
        length => frame.extend([0xfe, (length >> 8) as u8, length as u8]),
    }
    frame.extend([0; 4]);
    frame.extend(message);
    frame
}
