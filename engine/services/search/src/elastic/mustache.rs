//! Renders search templates: Mustache variables and sections, and the functions `toJson` and `join`.

use holdfast_fulltext::{
    Error, ErrorKind,
    options::{excerpt, listed, text_of},
};
use serde_json::Value;

/// The maximum number of bytes that are read or written, including repetitions.
const MAX_WORK: usize = 16 << 20;
const MAX_DEPTH: usize = 32;

struct Renderer<'a> {
    /// The parameters, followed by the item of each enclosing section.
    contexts: Vec<&'a Value>,
    output: String,
    work: usize,
}

/// The reason why a template cannot be rendered.
#[derive(Debug, thiserror::Error)]
pub(super) enum TemplateError {
    #[error("the tag at [{text}] is not closed")]
    UnclosedTag { text: String },
    #[error("the section [{name}] is not closed")]
    UnclosedSection { name: String },
    #[error("the tag [{name}] is not supported here")]
    UnsupportedTag { name: String },
    #[error("the function [{name}] is not supported")]
    UnsupportedFunction { name: String },
    #[error("the template exceeds the limit of {MAX_WORK} bytes or {MAX_DEPTH} levels")]
    TooLarge,
}

impl From<TemplateError> for Error {
    fn from(error: TemplateError) -> Error {
        ErrorKind::Invalid.because(error)
    }
}

pub(super) fn render(template: &str, parameters: &Value) -> Result<String, TemplateError> {
    let mut renderer = Renderer {
        contexts: vec![parameters],
        output: String::new(),
        work: 0,
    };
    renderer.render(template).map(|()| renderer.output)
}

/// Splits a text at its first tag, into the text before, the content of the tag and the text after.
fn next_tag(text: &str) -> Result<Option<(&str, &str, &str)>, TemplateError> {
    let Some((before, rest)) = text.split_once("{{") else {
        return Ok(None);
    };
    let (content, after) = rest
        .split_once("}}")
        .ok_or_else(|| TemplateError::UnclosedTag {
            text: excerpt(rest),
        })?;
    Ok(Some((
        before,
        content.trim(),
        after
            .strip_prefix('}')
            .filter(|_| content.starts_with('{'))
            .unwrap_or(after),
    )))
}

/// Splits the text after the opening tag of a section into its body and the rest.
fn section<'t>(name: &str, text: &'t str) -> Result<(&'t str, &'t str), TemplateError> {
    let mut rest = text;
    let mut depth = 0_usize;
    while let Some((before, tag, after)) = next_tag(rest)? {
        match (tag.strip_prefix('/'), depth) {
            (Some(closed), 0) if closed.trim() == name => {
                return Ok((&text[..text.len() - rest.len() + before.len()], after));
            }
            (Some(_), 0) => break,
            (Some(_), _) => depth -= 1,
            (None, _) => depth += usize::from(tag.starts_with(['#', '^'])),
        }
        rest = after;
    }
    Err(TemplateError::UnclosedSection {
        name: excerpt(name),
    })
}

impl<'a> Renderer<'a> {
    fn lookup(&self, path: &str) -> &'a Value {
        let step = |value: &'a Value, name: &str| {
            name.parse::<usize>()
                .ok()
                .and_then(|index| value.get(index))
                .or(value.get(name))
        };
        let find = |context: &&'a Value| {
            if path == "." {
                Some(*context)
            } else {
                context
                    .get(path)
                    .or(path.split('.').try_fold(*context, step))
            }
        };
        self.contexts
            .iter()
            .rev()
            .find_map(find)
            .unwrap_or(&Value::Null)
    }

    /// Appends text so that it stays within a JSON string.
    fn push_escaped(&mut self, text: String) {
        let quoted = Value::from(text).to_string();
        self.output.push_str(&quoted[1..quoted.len() - 1]);
    }

    fn render(&mut self, mut text: &str) -> Result<(), TemplateError> {
        self.work += text.len() + 1;
        while self.work + self.output.len() <= MAX_WORK && self.contexts.len() <= MAX_DEPTH {
            let Some((before, tag, after)) = next_tag(text)? else {
                self.output.push_str(text);
                return Ok(());
            };
            self.output.push_str(before);
            text = after;
            let (sign, name) =
                tag.split_at(usize::from(tag.starts_with(['#', '^', '{', '&', '!'])));
            let (name, value) = (name.trim(), self.lookup(name.trim()));
            let printed = || {
                if value.is_null() {
                    String::new()
                } else {
                    text_of(value).unwrap_or_else(|| value.to_string())
                }
            };
            match sign {
                "!" => {}
                "{" | "&" => self.output.push_str(&printed()),
                "#" | "^" => {
                    let body;
                    (body, text) = section(name, after)?;
                    self.section(sign, name, body)?;
                }
                _ if name.starts_with(['/', '>', '=']) => {
                    return Err(TemplateError::UnsupportedTag {
                        name: excerpt(name),
                    });
                }
                _ => self.push_escaped(printed()),
            }
        }
        Err(TemplateError::TooLarge)
    }

    fn section(&mut self, sign: &str, name: &str, body: &str) -> Result<(), TemplateError> {
        let value = self.lookup(name);
        let items = if *value == false || *value == "" {
            &[]
        } else {
            listed(value)
        };
        match (sign, name) {
            ("#", "toJson") => self.output.push_str(&self.lookup(body.trim()).to_string()),
            ("#", "join") => self.push_escaped(
                Vec::from_iter(listed(self.lookup(body.trim())).iter().filter_map(text_of))
                    .join(","),
            ),
            ("#", _) if name == "url" || name.contains(' ') => {
                return Err(TemplateError::UnsupportedFunction {
                    name: excerpt(name),
                });
            }
            _ => {
                let once = [self.contexts[self.contexts.len() - 1]]
                    .into_iter()
                    .filter(|_| sign == "^" && items.is_empty());
                for item in items.iter().filter(|_| sign == "#").chain(once) {
                    self.contexts.push(item);
                    self.render(body)?;
                    self.contexts.pop();
                }
            }
        }
        Ok(())
    }
}
