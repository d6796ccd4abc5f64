//! The byte encoding of a history: the datagrams that a node receives, the commands that it is given, and the passage
//! of time.
//!
//! Every byte string is a valid history. Most step fields are a single byte that selects an existing address, id or
//! in-flight query, so that random input quickly produces meaningful steps.

use rand::RngExt;
use rand_chacha::ChaCha8Rng;

/// The maximum number of steps in a history.
pub const MAX_OPS: usize = 96;
/// The size of the header before the first step.
const HEAD: usize = 2;

/// A step. `world.rs` defines what each byte selects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Op<'a> {
    /// Delivers arbitrary bytes from an address.
    Datagram {
        /// The source address.
        from: u8,
        /// The datagram.
        bytes: &'a [u8],
    },
    /// Delivers arbitrary bytes as the `r` value of a response to an in-flight query.
    Reply {
        /// The query to respond to.
        query: u8,
        /// The source address. Values below 128 select the queried address.
        from: u8,
        /// The `r` value.
        returns: &'a [u8],
    },
    /// Responds to a query with an error.
    Error {
        /// The query to respond to.
        query: u8,
        /// The error code. Some values select unknown codes.
        code: u8,
    },
    /// Responds to a query with a well-formed response.
    Respond {
        /// The query to respond to. From 128 on, the response comes from a different address.
        query: u8,
        /// The responder's claimed id. 0 selects the queried node.
        id: u8,
        /// Bit flags that select the contents of the response.
        extras: u8,
        /// The returned contacts, as pairs of id and address.
        named: &'a [u8],
    },
    /// Responds honestly to all in-flight queries, then to the queries that follow, and so on.
    RespondToAll {
        /// The number of rounds.
        rounds: u8,
        /// A bit mask of the nodes that do not respond.
        silent: u8,
    },
    /// Delivers a well-formed query.
    Ask {
        /// The source address.
        from: u8,
        /// The sender's claimed id.
        id: u8,
        /// The query method.
        what: u8,
        /// The target.
        target: u8,
        /// The query options.
        flags: u8,
    },
    /// Advances time.
    Pass(u8),
    /// Starts a lookup or a store operation on the node.
    Command {
        /// The kind of request.
        what: u8,
        /// The target.
        target: u8,
        /// The request options.
        flags: u8,
    },
    /// Cancels a lookup.
    Cancel(u8),
    /// Gives the node its bootstrap addresses.
    Join(&'a [u8]),
    /// Saves the routing table and restarts the node from it.
    Restart,
    /// Gives the node previously verified contacts, as pairs of id and address.
    Adopt(&'a [u8]),
}

/// A step and its address family; `false` is IPv4.
pub type Step<'a> = (bool, Op<'a>);

/// Parses the input into two configuration bytes and the steps.
pub fn read(input: &[u8]) -> ([u8; HEAD], impl Iterator<Item = Step<'_>>) {
    let mut cursor = Cursor { rest: input };
    let head = [cursor.byte(), cursor.byte()];
    let steps = std::iter::from_fn(move || cursor.step());
    (head, steps.take(MAX_OPS))
}

struct Cursor<'a> {
    rest: &'a [u8],
}

impl<'a> Cursor<'a> {
    /// Returns the next byte, or 0 past the end.
    fn byte(&mut self) -> u8 {
        match self.rest.split_first() {
            Some((first, rest)) => {
                self.rest = rest;
                *first
            }
            None => 0,
        }
    }

    fn take(&mut self, count: usize) -> &'a [u8] {
        let (taken, rest) = self.rest.split_at(count.min(self.rest.len()));
        self.rest = rest;
        taken
    }

    /// Reads a byte string with a length prefix of one or two bytes, up to about two thousand bytes long.
    fn bytes(&mut self) -> &'a [u8] {
        let length = match self.byte() {
            high @ 248.. => usize::from(high - 248) << 8 | usize::from(self.byte()),
            length => usize::from(length),
        };
        self.take(length)
    }

    fn pairs(&mut self, max: usize) -> &'a [u8] {
        let count = usize::from(self.byte()) % (max + 1);
        self.take(2 * count)
    }

    fn step(&mut self) -> Option<Step<'a>> {
        if self.rest.is_empty() {
            return None;
        }
        let kind = self.byte();
        let op = match (kind >> 1) % 12 {
            0 => Op::Datagram {
                from: self.byte(),
                bytes: self.bytes(),
            },
            1 => Op::Reply {
                query: self.byte(),
                from: self.byte(),
                returns: self.bytes(),
            },
            2 => Op::Error {
                query: self.byte(),
                code: self.byte(),
            },
            3 => Op::Respond {
                query: self.byte(),
                id: self.byte(),
                extras: self.byte(),
                named: self.pairs(40),
            },
            4 => Op::RespondToAll {
                rounds: self.byte(),
                silent: self.byte(),
            },
            5 => Op::Ask {
                from: self.byte(),
                id: self.byte(),
                what: self.byte(),
                target: self.byte(),
                flags: self.byte(),
            },
            6 => Op::Pass(self.byte()),
            7 => Op::Command {
                what: self.byte(),
                target: self.byte(),
                flags: self.byte(),
            },
            8 => Op::Cancel(self.byte()),
            9 => {
                let count = usize::from(self.byte()) % 9;
                Op::Join(self.take(count))
            }
            10 => Op::Restart,
            _ => Op::Adopt(self.pairs(32)),
        };
        Some((kind & 1 == 1, op))
    }
}

/// Returns the start offset of each step, and the end offset of the last.
fn bounds(input: &[u8]) -> Vec<usize> {
    let rest = input.get(HEAD..).unwrap_or_default();
    let mut cursor = Cursor { rest };
    let mut bounds = Vec::new();
    loop {
        bounds.push(input.len() - cursor.rest.len());
        if cursor.step().is_none() {
            return bounds;
        }
    }
}

/// Mutates a history by whole steps, which are removed, repeated, moved or inserted.
pub fn change(input: &mut Vec<u8>, rng: &mut ChaCha8Rng) {
    if input.len() < HEAD {
        input.resize(HEAD, 0);
    }
    for _ in 0..rng.random_range(1..4) {
        let bounds = bounds(input);
        let pick = |rng: &mut ChaCha8Rng| {
            let at = rng.random_range(0..bounds.len());
            let until = (at + rng.random_range(1..4)).min(bounds.len() - 1);
            bounds[at]..bounds[until]
        };
        let some = pick(rng);
        let position = bounds[rng.random_range(0..bounds.len())];
        match rng.random_range(0..6) {
            0 => drop(input.drain(some)),
            1 => {
                let steps = input[some].to_vec();
                input.splice(position..position, steps);
            }
            // Change one byte of a step.
            2 if !some.is_empty() => {
                let at = rng.random_range(some);
                input[at] = rng.random();
            }
            // A store requires a token, so insert the two queries together.
            3 => {
                let family = rng.random_range(0..2);
                let from = rng.random_range(0..64);
                let target = rng.random_range(0..16);
                let (get, store) = [(2, 3), (4, 5)][rng.random_range(0..2)];
                let flags: u8 = rng.random();
                let bad = rng.random_ratio(1, 8);
                let store = store | u8::from(bad) << 7;
                let steps = [
                    [10 | family, from, from, get, target, flags & !4],
                    [10 | family, from, from, store, target, flags | 4],
                ];
                input.splice(position..position, steps.concat());
            }
            _ => {
                let mut step: Vec<u8> = (0..6).map(|_| rng.random()).collect();
                // Use a kind with few operand bytes, so that it does not consume the following steps.
                let kind = [4, 6, 8, 8, 10, 10, 12, 14, 14, 16, 20][rng.random_range(0..11)];
                step[0] = kind | rng.random_range(0..2);
                let mut cursor = Cursor { rest: &step };
                cursor.step();
                let length = step.len() - cursor.rest.len();
                step.truncate(length);
                input.splice(position..position, step);
            }
        }
    }
}
