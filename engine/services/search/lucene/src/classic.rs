//! The grammar of the classic syntax, and of the strict one, which differs in how clauses are joined.

use crate::{
    End, Fuzziness, Leaf, MAX_DEPTH, Occur, Operator, Query, Test,
    error::SyntaxError,
    leaf::Leaves,
    lexer::{Kind, Token, tokens, unescape},
    query::only_excludes,
};

const FLAT: &str = "AND and OR have no precedence in the classic syntax: each affects only the adjacent clauses, so `a OR b AND c` \
 requires b and c. Use parentheses or the strict syntax";
const OR_NOT: &str = "`a OR NOT b` means a without b in the classic syntax. In the strict syntax it also matches every document without b";
const ONLY_EXCLUDES: &str = "a group that only excludes matches nothing in Lucene. In a search it matches all other documents, as in Elasticsearch";
const LOWER_CASE: &str =
    "lowercase `and`, `or` and `not` are search terms. Operators must be uppercase";
const ONE_WORD: &str =
    "a field name applies to one word only. For several, write field:(a b) or field:\"a b\"";

type ParseResult = Result<Option<Query>, SyntaxError>;

pub(crate) struct Options {
    /// Whether AND takes precedence over OR.
    pub is_strict: bool,
    pub operator: Operator,
    pub leading_wildcards: bool,
}

struct Reader<'a> {
    tokens: Vec<Token<'a>>,
    next: usize,
    depth: usize,
    options: Options,
    leaves: Leaves<'a>,
    notes: Vec<&'static str>,
}

/// Returns the query, and notes on it.
pub(crate) fn read<'a>(
    text: &'a str,
    options: Options,
    leaves: Leaves<'a>,
) -> Result<(Option<Query>, Vec<&'static str>), SyntaxError> {
    let mut reader = Reader {
        tokens: tokens(text)?,
        next: 0,
        depth: 0,
        options,
        leaves,
        notes: Vec::new(),
    };
    let query = reader.group(None)?;
    match reader.peek(0).kind {
        Kind::End => Ok((query, reader.notes)),
        _ => Err(reader.expected("the end of the query").escaping()),
    }
}

impl<'a> Reader<'a> {
    fn peek(&self, ahead: usize) -> Token<'a> {
        self.tokens[(self.next + ahead).min(self.tokens.len() - 1)]
    }

    fn take(&mut self, kinds: &[Kind]) -> Option<Token<'a>> {
        let token = Some(self.peek(0)).filter(|token| kinds.contains(&token.kind))?;
        self.next += 1;
        if matches!(token.text, "and" | "or" | "not") {
            self.note(LOWER_CASE);
        }
        Some(token)
    }

    fn note(&mut self, note: &'static str) {
        if !self.notes.contains(&note) {
            self.notes.push(note);
        }
    }

    fn expected(&self, description: &str) -> SyntaxError {
        let token = self.peek(0);
        let message = match token.kind {
            Kind::End => format!("expected {description}, found the end of the query"),
            _ => format!("expected {description}, found `{}`", token.text),
        };
        SyntaxError::new(token.at, message)
    }

    fn group(&mut self, field: Option<&str>) -> ParseResult {
        if self.options.is_strict {
            return self.alternatives(field);
        }
        let query = self.clauses(field, &[Kind::Close, Kind::End])?;
        if matches!(&query, Some(Query::Bool { clauses, .. }) if only_excludes(clauses)) {
            self.note(ONLY_EXCLUDES);
        }
        Ok(query)
    }

    /// Parses the strict syntax.
    fn alternatives(&mut self, field: Option<&str>) -> ParseResult {
        let mut alternatives = Vec::new();
        let mut required = Vec::new();
        loop {
            match self.clauses(field, &[Kind::And, Kind::Or, Kind::Close, Kind::End])? {
                Some(Query::Bool { clauses, .. }) if only_excludes(&clauses) => {
                    required.extend(clauses)
                }
                query => required.extend(query.map(|query| (Occur::Must, query))),
            }
            if self.take(&[Kind::And]).is_some() {
                continue;
            }
            if only_excludes(&required) {
                required.push((Occur::Should, Query::All));
            }
            alternatives.extend(match required.len() {
                0 | 1 => required.pop().map(|(_, query)| query),
                _ => Some(Query::of(std::mem::take(&mut required))),
            });
            if self.take(&[Kind::Or]).is_none() {
                return Ok(Query::joined(Occur::Should, alternatives));
            }
        }
    }

    /// Parses a flat list of clauses, up to one of these tokens.
    fn clauses(&mut self, field: Option<&str>, ends: &[Kind]) -> ParseResult {
        let begin = self.next;
        let mut clauses = Vec::new();
        let mut last_joint = None;
        // If the only clause is the first and has no sign, it is returned unwrapped.
        let mut is_bare = false;
        while self.next == begin || !ends.contains(&self.peek(0).kind) {
            let is_first = self.next == begin;
            if self.peek(0).kind == Kind::Word && self.is_plain_word(1) {
                self.words(field, &mut clauses)?;
                is_bare |= is_first && !clauses.is_empty();
                continue;
            }
            let joints: &[Kind] = if is_first {
                &[]
            } else {
                &[Kind::And, Kind::Or]
            };
            let joint = self.take(joints).map(|token| token.kind);
            let sign = self
                .take(&[Kind::Plus, Kind::Minus, Kind::Not])
                .map(|token| token.kind);
            if joint
                .is_some_and(|joint| last_joint.replace(joint).is_some_and(|last| last != joint))
            {
                self.note(FLAT);
            }
            let occur = self.role(joint, sign, clauses.last_mut());
            clauses.extend(self.clause(field)?.map(|query| (occur, query)));
            is_bare |= is_first && sign.is_none() && !clauses.is_empty();
        }
        Ok(match clauses.len() {
            0 => None,
            1 if is_bare => clauses.pop().map(|(_, query)| query),
            _ => Some(Query::of(clauses)),
        })
    }

    /// Returns the role of the next clause. AND and OR also change the role of the previous clause.
    fn role(
        &mut self,
        joint: Option<Kind>,
        sign: Option<Kind>,
        before: Option<&mut (Occur, Query)>,
    ) -> Occur {
        let operator = self.options.operator;
        let forced = match (joint, operator) {
            (Some(Kind::And), _) => Some(Occur::Must),
            (Some(Kind::Or), Operator::And) => Some(Occur::Should),
            _ => None,
        };
        if let Some((occur, _)) = before.filter(|(occur, _)| *occur != Occur::MustNot) {
            *occur = forced.unwrap_or(*occur);
        }
        match sign {
            None => forced.unwrap_or(operator.occur()),
            Some(Kind::Plus) => forced.unwrap_or(Occur::Must),
            Some(_) => {
                if joint == Some(Kind::Or) {
                    self.note(OR_NOT);
                }
                Occur::MustNot
            }
        }
    }

    /// Returns whether the token at `ahead` is a word that the following token does not modify.
    fn is_plain_word(&self, ahead: usize) -> bool {
        let changes = match self.peek(ahead + 1).kind {
            Kind::Colon | Kind::Star | Kind::Tilde | Kind::Boost => true,
            Kind::And | Kind::Or => !self.options.is_strict,
            _ => false,
        };
        self.peek(ahead).kind == Kind::Word && !changes
    }

    /// Reads plain words. They are analysed together, so that a synonym can span them.
    fn words(
        &mut self,
        field: Option<&str>,
        clauses: &mut Vec<(Occur, Query)>,
    ) -> Result<(), SyntaxError> {
        let at = self.peek(0).at;
        let mut words = Vec::new();
        while self.is_plain_word(0)
            && let Some(word) = self.take(&[Kind::Word])
        {
            words.push(unescape(word.text, word.at)?);
        }
        let occur = self.options.operator.occur();
        match self
            .leaves
            .query(at, field, &Leaf::Words(words.join(" ")))?
        {
            Some(Query::Bool {
                clauses: word_clauses,
                minimum: 0,
            }) if word_clauses.iter().all(|(role, _)| *role == occur) => {
                clauses.extend(word_clauses)
            }
            query => clauses.extend(query.map(|query| (occur, query))),
        }
        Ok(())
    }

    fn clause(&mut self, field: Option<&str>) -> ParseResult {
        let first = self.peek(0);
        let mut named = None;
        if matches!(first.kind, Kind::Word | Kind::Star) && self.peek(1).kind == Kind::Colon {
            named = Some(unescape(first.text, first.at)?);
            self.next += 2;
            if self.peek(0).kind == Kind::Word && self.is_plain_word(1) {
                self.note(ONE_WORD);
            }
        }
        let field = named.as_deref().or(field);
        let query = if let Some(open) = self.take(&[Kind::Open]) {
            self.parenthesised(open, field)?
        } else if let Some(open) = self.take(&[Kind::RangeOpen]) {
            let range = self.range(open)?;
            self.leaves.query(open.at, field, &range)?
        } else {
            return self.term(field);
        };
        boosted(query, self.take(&[Kind::Boost]))
    }

    fn parenthesised(&mut self, open: Token<'_>, field: Option<&str>) -> ParseResult {
        if self.depth == MAX_DEPTH {
            return Err(SyntaxError::too_deep(open.at));
        }
        self.depth += 1;
        let query = self.group(field)?;
        self.depth -= 1;
        match self.take(&[Kind::Close]) {
            Some(_) => Ok(query),
            None => Err(self.expected("`)`").inserting(self.peek(0).at, ")")),
        }
    }

    fn range(&mut self, open: Token<'_>) -> Result<Leaf, SyntaxError> {
        let from = self.range_end(open)?;
        match self.peek(0) {
            to if to.text == "TO" => self.next += 1,
            to if matches!(to.text, "to" | "To" | "-" | "..") => {
                return Err(self.expected("`TO`").replacing(to.bytes(), "TO"));
            }
            _ => return Err(self.expected("`TO`").inserting(open.at, "\\")),
        }
        let to = self.range_end(open)?;
        let last = self.tokens[self.next - 1].bytes().end;
        let close = self.take(&[Kind::RangeClose]);
        let close = close.ok_or_else(|| self.expected("`]` or `}`").inserting(last, "]"))?;
        Ok(Leaf::Range(
            End {
                text: from,
                is_included: open.text == "[",
            },
            End {
                text: to,
                is_included: close.text == "]",
            },
        ))
    }

    fn range_end(&mut self, open: Token<'_>) -> Result<Option<String>, SyntaxError> {
        match self.take(&[Kind::Word, Kind::Quoted]) {
            Some(end) if end.text == "*" => Ok(None),
            Some(end) if end.kind == Kind::Quoted => unescape(end.inner(), end.at + 1).map(Some),
            Some(end) => unescape(end.text, end.at).map(Some),
            None => Err(self.expected("a value or `*`").inserting(open.at, "\\")),
        }
    }

    fn term(&mut self, field: Option<&str>) -> ParseResult {
        use Kind::{Prefix, Quoted, Regexp, Sign, Star, Wildcard, Word};
        let token = self.take(&[Word, Sign, Quoted, Star, Prefix, Wildcard, Regexp]);
        let token = token.ok_or_else(|| self.missing_term())?;
        let boost = self.take(&[Kind::Boost]);
        let tilde = self.take(&[Kind::Tilde]);
        let boost = boost.or_else(|| self.take(&[Kind::Boost]));
        let text = unescape(token.text, token.at)?;
        let leaf = match (token.kind, tilde) {
            (Star, _) if field == Some("*") => return boosted(Some(Query::All), boost),
            (Star | Wildcard, _) => Leaf::Wildcard(token.text.to_owned()),
            (Prefix, _) => Leaf::Prefix(text[..text.len() - 1].to_owned()),
            (Regexp, _) => Leaf::Regexp(token.inner().to_owned()),
            (Quoted, _) => Leaf::Phrase(
                text[1..text.len() - 1].to_owned(),
                tilde.and_then(number).unwrap_or(0.0) as u32,
            ),
            (_, Some(tilde)) => Leaf::Fuzzy(text, fuzziness(tilde)?),
            (_, None) => Leaf::Words(text),
        };
        let leads = match &leaf {
            Leaf::Wildcard(text) => text.starts_with(['*', '?']),
            Leaf::Prefix(text) => text.starts_with('*'),
            _ => false,
        };
        if leads && !self.options.leading_wildcards {
            let error = SyntaxError::new(
                token.at,
                "expected a character before the wildcard: leading wildcards are disabled",
            );
            return Err(error.replacing(token.at..token.at + 1, ""));
        }
        let query = self.leaves.query(token.at, field, &leaf)?;
        if let (Some(Query::Field(_, Test::Phrase(_))), Some(tilde)) = (&query, tilde)
            && number(tilde).is_some_and(|slop| slop <= -1.0)
        {
            return Err(SyntaxError::new(tilde.at, "expected a slop of 0 or more")
                .replacing(tilde.bytes(), ""));
        }
        boosted(query, boost)
    }

    fn missing_term(&self) -> SyntaxError {
        let error = self.expected("a word, a phrase, a range or `(`");
        let found = self.peek(0);
        match (self.tokens[..self.next].last(), found.kind) {
            (_, Kind::And | Kind::Or) => error.replacing(found.at..self.peek(1).at, ""),
            (Some(last), Kind::End | Kind::Close)
                if matches!(last.text, "AND" | "OR" | "NOT" | "&&" | "||") =>
            {
                error.replacing(last.at..found.at, "")
            }
            (Some(last), Kind::End | Kind::Close) => error.inserting(last.at, "\\"),
            (None, Kind::End) => error,
            _ => error.escaping(),
        }
    }
}

/// Reads the number after `~` or `^`, with the suffixes that Java allows.
fn number(token: Token<'_>) -> Option<f32> {
    let text = &token.text[1..];
    let text = text.strip_suffix(['f', 'F', 'd', 'D']).unwrap_or(text);
    text.parse()
        .ok()
        .filter(|_| text.bytes().any(|byte| byte.is_ascii_digit()))
}

fn fuzziness(tilde: Token<'_>) -> Result<Fuzziness, SyntaxError> {
    match number(tilde).unwrap_or(2.0) {
        share if share > 0.0 && share < 1.0 => Ok(Fuzziness::Similarity(share)),
        edits if edits >= 0.0 && edits == edits as i32 as f32 => {
            Ok(Fuzziness::Edits(edits.min(2.0) as u8))
        }
        _ => Err(SyntaxError::new(
            tilde.at,
            "expected 0, 1 or 2 edits after `~`, or a similarity below 1",
        )
        .replacing(tilde.bytes(), "~2")),
    }
}

fn boosted(query: Option<Query>, boost: Option<Token<'_>>) -> ParseResult {
    let Some(boost) = boost else { return Ok(query) };
    let factor = number(boost).filter(|factor| factor.is_finite());
    let factor =
        factor.ok_or_else(|| SyntaxError::new(boost.at, "expected a smaller number after `^`"))?;
    Ok(query.map(|query| Query::Boost(Box::new(query), factor)))
}
