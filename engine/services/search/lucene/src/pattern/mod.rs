//! Wildcards and Lucene's regular expressions, as lazily built automata.
//!
//! A state is the expression that the rest of a term must match (Brzozowski's derivative). That covers intersection and complement,
//! which Lucene's dialect has and libraries lack, and it never backtracks.

mod read;

use crate::error::LimitError;
use std::collections::BTreeMap;

/// The maximum number of states, including subexpressions, that a pattern may need.
pub const MAX_STATES: usize = 50_000;
/// The maximum pattern length, in characters.
const MAX_LENGTH: usize = 1000;
/// The maximum total number of alternatives across all states.
const MAX_PARTS: usize = 20 * MAX_STATES;
/// The maximum depth of an expression.
const MAX_LEVELS: usize = 1200;

/// Case sensitivity.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Case {
    /// Case-sensitive.
    Exact,
    /// Case-insensitive.
    Ignored,
}

/// The state of a [`Pattern`] after some characters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PatternState(u32);

type Id = PatternState;
const NEVER: Id = PatternState(0);
const EMPTY: Id = PatternState(1);
const ANYTHING: Id = PatternState(2);
const ANY_LETTER: Id = PatternState(3);

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Node {
    Empty,
    Letters(char, char),
    Then(Id, Id),
    /// A repetition with a minimum and an optional maximum count.
    Repeat(Id, u32, Option<u32>),
    Either(Vec<Id>),
    Not(Id),
}

#[derive(Debug)]
struct State {
    node: Node,
    accepts: bool,
    /// The recursion depth of a transition from this state.
    levels: usize,
    /// The cached transitions from this state, sorted by character.
    steps: Vec<(char, Id)>,
}

/// A pattern that matches whole terms.
#[derive(Debug)]
pub struct Pattern {
    states: Vec<State>,
    known: BTreeMap<Node, Id>,
    parts: usize,
    start: Id,
    case: Case,
    is_exhausted: bool,
}

impl Pattern {
    fn new(text: &str, case: Case) -> Result<Pattern, LimitError> {
        if text.chars().count() > MAX_LENGTH {
            return Err(LimitError::PatternLength { limit: MAX_LENGTH });
        }
        let mut pattern = Pattern {
            states: Vec::new(),
            known: BTreeMap::new(),
            parts: 0,
            start: NEVER,
            case,
            is_exhausted: false,
        };
        for node in [
            Node::Either(Vec::new()),
            Node::Empty,
            Node::Not(NEVER),
            Node::Letters('\0', char::MAX),
        ] {
            pattern.add(node);
        }
        Ok(pattern)
    }

    /// Parses a pattern in which `*` matches any text, `?` matches any character, and a backslash escapes.
    pub fn wildcard(text: &str, case: Case) -> Result<Pattern, String> {
        let mut pattern = Pattern::new(text, case)?;
        let mut letters = text.chars();
        let mut parts = Vec::new();
        while let Some(letter) = letters.next() {
            parts.push(match letter {
                '*' => ANYTHING,
                '?' => ANY_LETTER,
                '\\' => pattern.letter(letters.next().unwrap_or('\\')),
                _ => pattern.letter(letter),
            });
        }
        pattern.start = pattern.sequence(parts);
        Ok(pattern)
    }

    /// Parses a regular expression in Lucene's dialect.
    pub fn regexp(text: &str, case: Case) -> Result<Pattern, String> {
        let mut pattern = Pattern::new(text, case)?;
        let start = read::expression(&mut pattern, text);
        pattern.start =
            start.map_err(|error| format!("invalid regular expression /{text}/: {error}"))?;
        pattern.check().map(|()| pattern)
    }

    /// Returns the start state.
    pub fn start(&self) -> PatternState {
        self.start
    }

    /// Returns whether the state is accepting.
    pub fn accepts(&self, state: PatternState) -> bool {
        self.states[state.0 as usize].accepts
    }

    /// Returns whether the state can still lead to a match.
    pub fn can_accept(&self, state: PatternState) -> bool {
        state != NEVER && !self.is_exhausted
    }

    /// Returns whether the whole term matches.
    pub fn matches(&mut self, term: &str) -> bool {
        let state = term
            .chars()
            .fold(self.start, |state, letter| self.step(state, letter));
        self.accepts(state)
    }

    /// Fails if the pattern has exceeded its limits, in which case its results are invalid.
    pub fn check(&self) -> Result<(), String> {
        if self.is_exhausted {
            Err(format!(
                "the pattern is too complex: the limits are {MAX_STATES} states, {MAX_PARTS} alternatives and {MAX_LEVELS} levels"
            ))
        } else {
            Ok(())
        }
    }

    /// Returns the state after one more character.
    pub fn step(&mut self, from: PatternState, letter: char) -> PatternState {
        let state = &self.states[from.0 as usize];
        let index = match state
            .steps
            .binary_search_by_key(&letter, |(letter, _)| *letter)
        {
            Ok(index) => return state.steps[index].1,
            Err(_) if self.is_exhausted => return NEVER,
            Err(index) => index,
        };
        let next = self.derive(state.node.clone(), letter);
        self.states[from.0 as usize]
            .steps
            .insert(index, (letter, next));
        next
    }

    fn derive(&mut self, node: Node, letter: char) -> Id {
        match node {
            Node::Letters(from, to) if self.is_between(letter, from, to) => EMPTY,
            Node::Empty | Node::Letters(..) => NEVER,
            Node::Then(first, second) => {
                let within = self.step(first, letter);
                let mut branches = vec![self.then(within, second)];
                if self.accepts(first) {
                    branches.push(self.step(second, letter));
                }
                self.either(branches)
            }
            Node::Repeat(inner, min, max) => {
                let within = self.step(inner, letter);
                let rest = self.repeat(inner, min.saturating_sub(1), max.map(|max| max - 1));
                self.then(within, rest)
            }
            Node::Either(branches) => {
                let branches = branches
                    .into_iter()
                    .map(|branch| self.step(branch, letter))
                    .collect();
                self.either(branches)
            }
            Node::Not(inner) => {
                let inner = self.step(inner, letter);
                self.not(inner)
            }
        }
    }

    fn is_between(&self, letter: char, from: char, to: char) -> bool {
        let capital = Some(letter.to_uppercase()).filter(|capital| capital.len() == 1);
        let mut others = letter
            .to_lowercase()
            .take(1)
            .chain(capital.into_iter().flatten());
        (from..=to).contains(&letter)
            || self.case == Case::Ignored && others.any(|other| (from..=to).contains(&other))
    }

    fn add(&mut self, node: Node) -> Id {
        if let Some(known) = self.known.get(&node) {
            return *known;
        }
        let (accepts, stepped) = match node {
            Node::Empty => (true, vec![]),
            Node::Letters(..) => (false, vec![]),
            Node::Then(first, second) if self.accepts(first) => {
                (self.accepts(second), vec![first, second])
            }
            Node::Then(first, _) => (false, vec![first]),
            Node::Repeat(inner, min, _) => (min == 0 || self.accepts(inner), vec![inner]),
            Node::Either(ref branches) => (
                branches.iter().any(|branch| self.accepts(*branch)),
                branches.clone(),
            ),
            Node::Not(inner) => (!self.accepts(inner), vec![inner]),
        };
        let levels = stepped
            .iter()
            .map(|part| self.states[part.0 as usize].levels + 1)
            .max()
            .unwrap_or(0);
        self.parts += stepped.len();
        if self.states.len() == MAX_STATES || self.parts > MAX_PARTS || levels > MAX_LEVELS {
            self.is_exhausted = true;
            return NEVER;
        }
        let id = PatternState(self.states.len() as u32);
        self.known.insert(node.clone(), id);
        self.states.push(State {
            node,
            accepts,
            levels,
            steps: Vec::new(),
        });
        id
    }

    fn letter(&mut self, letter: char) -> Id {
        self.add(Node::Letters(letter, letter))
    }

    fn then(&mut self, first: Id, second: Id) -> Id {
        match (first, second) {
            (NEVER, _) | (_, NEVER) => NEVER,
            (EMPTY, only) | (only, EMPTY) => only,
            _ => self.add(Node::Then(first, second)),
        }
    }

    fn sequence(&mut self, parts: Vec<Id>) -> Id {
        parts
            .into_iter()
            .rfold(EMPTY, |rest, part| self.then(part, rest))
    }

    fn repeat(&mut self, inner: Id, min: u32, max: Option<u32>) -> Id {
        match (inner, min, max) {
            (_, _, Some(max)) if max < min => NEVER,
            (_, _, Some(0)) => EMPTY,
            (ANY_LETTER, 0, None) => ANYTHING,
            _ => self.add(Node::Repeat(inner, min, max)),
        }
    }

    /// Flattens and sorts the alternatives, so that the number of states is finite.
    fn either(&mut self, branches: Vec<Id>) -> Id {
        let mut flat = Vec::new();
        for branch in branches {
            match &self.states[branch.0 as usize].node {
                _ if branch == ANYTHING => return ANYTHING,
                Node::Either(inner) => flat.extend(inner),
                _ => flat.push(branch),
            }
        }
        flat.sort_unstable();
        flat.dedup();
        match flat[..] {
            [only] => only,
            _ => self.add(Node::Either(flat)),
        }
    }

    fn not(&mut self, inner: Id) -> Id {
        match self.states[inner.0 as usize].node {
            Node::Not(twice) => twice,
            _ => self.add(Node::Not(inner)),
        }
    }

    fn both(&mut self, left: Id, other: Id) -> Id {
        let misses = vec![self.not(left), self.not(other)];
        let misses = self.either(misses);
        self.not(misses)
    }
}
