//! Random edits in Yjs and here, exchanged in any order.

use crate::yjs::{bytes, written};
use base64::{Engine, prelude::BASE64_STANDARD};
use holdfast_crdt::{Any, Document, Shape, TypeRef};
use rand_chacha::{
    ChaCha8Rng,
    rand_core::{Rng, SeedableRng},
};
use serde_json::{Value, json};
use std::{
    io::{BufRead, BufReader, Write},
    path::PathBuf,
    process::{Child, ChildStdout, Command, Stdio},
};

/// Documents of Yjs in a process of their own.
struct Yjs {
    process: Child,
    responses: BufReader<ChildStdout>,
}

impl Yjs {
    fn start(home: PathBuf) -> Yjs {
        let script = format!("{}/tests/crdt/yjs/peer.mjs", env!("CARGO_MANIFEST_DIR"));
        let mut process = Command::new("node")
            .arg(script)
            .arg(home)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("Node.js runs");
        let responses = BufReader::new(process.stdout.take().expect("a pipe"));
        Yjs { process, responses }
    }

    fn call(&mut self, order: &Value) -> Value {
        let orders = self.process.stdin.as_mut().expect("a pipe");
        writeln!(orders, "{order}").expect("it reads");
        let mut line = String::new();
        self.responses.read_line(&mut line).expect("it answers");
        serde_json::from_str(&line).expect("JSON")
    }
}

impl Drop for Yjs {
    fn drop(&mut self) {
        drop(self.process.stdin.take());
        self.process.wait().expect("it ends with its input");
    }
}

/// Documents of Yjs at first, then ours.
const THEIRS: usize = 3;
const OURS: usize = 2;

struct History<'a> {
    yjs: &'a mut Yjs,
    rng: ChaCha8Rng,
    ours: Vec<Document>,
    updates: Vec<Vec<u8>>,
    /// For each document, the updates that have not come yet.
    in_flight: Vec<Vec<usize>>,
}

impl History<'_> {
    fn draw(&mut self, below: usize) -> usize {
        (self.rng.next_u64() % below as u64) as usize
    }

    fn call(&mut self, order: &Value) -> Value {
        let response = self.yjs.call(order);
        let updates = response["updates"].as_array().expect("a list");
        for (document, updates) in updates.iter().enumerate() {
            for update in updates.as_array().expect("a list") {
                self.broadcast(document, bytes(update.as_str().expect("base64")));
            }
        }
        response
    }

    fn broadcast(&mut self, from: usize, update: Vec<u8>) {
        self.updates.push(update);
        for (document, in_flight) in self.in_flight.iter_mut().enumerate() {
            if document != from {
                in_flight.push(self.updates.len() - 1);
            }
        }
    }

    fn edit(&mut self, document: usize) {
        let Some(own) = document.checked_sub(THEIRS) else {
            let number = self.draw(1 << 30);
            self.call(&json!({"do": "edit", "document": document, "number": number}));
            return;
        };
        let text = TypeRef::from("text");
        let map = TypeRef::from("map");
        let length = self.ours[own].length(&text) as usize;
        let at = self.draw(length + 1);
        let some = self.draw((length - at).min(6) + 1) as u32;
        let action = self.draw(6);
        let mut edit = self.ours[own].edit(1_000 + own as u64);
        let at = at as u32;
        let edited = match action {
            0 => edit.delete(&text, at, some),
            1 => edit.mark(&text, at, some, "bold", &json!(true)),
            2 => edit.mark(&text, at, some, "bold", &Value::Null),
            3 => edit.set(&map, "k", &Any::from("ours")),
            _ => edit.write(&text, at, "our ñ"),
        };
        edited.expect("it is there");
        if let Some(update) = edit.finish() {
            self.broadcast(document, update);
        }
    }

    /// The next update comes to a document; whether there was one.
    fn deliver(&mut self, document: usize) -> bool {
        if self.in_flight[document].is_empty() {
            return false;
        }
        let next = self.draw(self.in_flight[document].len());
        let update = self.in_flight[document].swap_remove(next);
        match document.checked_sub(THEIRS) {
            Some(own) => self.ours[own]
                .apply(&self.updates[update])
                .expect("an update"),
            None => {
                let update = BASE64_STANDARD.encode(&self.updates[update]);
                self.call(&json!({"do": "apply", "document": document, "update": update}));
            }
        }
        true
    }

    fn read(&mut self, document: usize) -> Value {
        let Some(own) = document.checked_sub(THEIRS) else {
            let response = self.call(&json!({"do": "read", "document": document}));
            assert_eq!(response["waits"], false);
            return response["held"].clone();
        };
        let ours = &self.ours[own];
        ours.check();
        assert_eq!(ours.waiting().count(), 0);
        let read =
            |name: &str, shape| written(&ours.read(&name.into(), Some(shape)).expect("a root"));
        json!({
            "text": read("text", Shape::Text),
            "array": read("array", Shape::Array),
            "map": read("map", Shape::Map),
            "xml": read("xml", Shape::XmlFragment),
        })
    }
}

#[test]
fn random_edits_converge_with_yjs() {
    if holdfast_fixtures::left_out() {
        return;
    }
    let Some(home) = std::env::var_os("HOLDFAST_YJS").map(PathBuf::from) else {
        return holdfast_fixtures::skip("documents of Yjs: HOLDFAST_YJS does not name its library");
    };
    let mut yjs = Yjs::start(home);
    for seed in 0..60 {
        let clients: Vec<u64> = (0..THEIRS as u64)
            .map(|client| 5 + client * 1_000)
            .collect();
        let mut history = History {
            yjs: &mut yjs,
            rng: ChaCha8Rng::seed_from_u64(seed),
            ours: vec![Document::default(); OURS],
            updates: Vec::new(),
            in_flight: vec![Vec::new(); THEIRS + OURS],
        };
        history.call(&json!({"do": "begin", "clients": clients}));
        for _ in 0..40 {
            let document = history.draw(THEIRS + OURS);
            history.edit(document);
            for _ in 0..history.draw(5) {
                let document = history.draw(THEIRS + OURS);
                history.deliver(document);
            }
        }
        // Clients of Yjs tidy up marks that others sent, which is an edit again.
        while (0..THEIRS + OURS).any(|document| history.deliver(document)) {}
        let expected = history.read(0);
        for document in 1..THEIRS + OURS {
            assert_eq!(
                history.read(document),
                expected,
                "seed {seed}, document {document}"
            );
        }
    }
}
