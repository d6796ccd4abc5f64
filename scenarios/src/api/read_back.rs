//! Derives from the declarations which read must reflect a change, and what it must return.

use super::{
    catalog::{Catalog, Endpoint},
    compare::{Mismatch, compare},
    request::{Body, Request, encode},
    transport::Response,
    values::plain,
};
use http::Method;
use serde_json::Value;

/// Returns the read of the object that a successful change has stored or deleted.
pub(super) fn find_read<'a>(
    catalog: &'a Catalog,
    change: &Request<'_>,
    response: &Response,
) -> Option<Request<'a>> {
    let own = change.endpoint;
    if catalog.profile(own).exempt.read_back.contains(own.id()) || catalog.is_needed(own.service) {
        return None;
    }
    // A parameter may restrict a deletion to a part of the object.
    if change.method == Method::DELETE && !change.query.is_empty() {
        return None;
    }

    let mut reads = catalog.endpoints.iter().filter(|read| {
        read.is_documented() && !read.is_change() && read.operation.method == Method::GET
    });
    let id = response.json.as_ref().and_then(|json| json.get("id"));
    let id = id.map(|id| encode(&plain(id)));

    // A new member of a collection.
    if let Some(id) = &id
        && let Some(read) = reads.clone().find(|read| is_member(read, own.template))
    {
        return Some(Request::new(read, format!("{}/{id}", change.path)));
    }
    // The object at the same path.
    if own.template.ends_with('}') || own.operation.method == Method::PATCH {
        let read = reads.find(|read| read.template == own.template)?;
        return Some(Request::new(read, change.path.clone()));
    }
    // The object of an action, such as `/jobs/{job}/pause`.
    let (parent, _) = own.template.rsplit_once('/')?;
    let (path, _) = change.path.rsplit_once('/')?;
    let read = reads.find(|read| read.template == parent && has_same_reply(read, own))?;
    // An action may return another object of the collection, such as an invoice's credit note.
    let path = match (id, path.rsplit_once('/')) {
        (Some(id), Some((collection, _))) if parent.ends_with('}') => format!("{collection}/{id}"),
        _ => path.to_owned(),
    };
    Some(Request::new(read, path))
}

fn is_member(read: &Endpoint, collection: &str) -> bool {
    let parts = read.template.rsplit_once('/');
    parts.is_some_and(|(parent, last)| parent == collection && last.starts_with('{'))
}

fn has_same_reply(left: &Endpoint, other: &Endpoint) -> bool {
    left.reply_schema().is_some() && left.reply_schema() == other.reply_schema()
}

/// Checks the response to the read that [`find_read`] has returned.
pub(super) fn check(
    catalog: &Catalog,
    (change, changed): (&Request<'_>, &Response),
    (read, found): (&Request<'_>, &Response),
) -> Result<(), Mismatch> {
    let expected_status = if change.method == Method::DELETE {
        404
    } else {
        200
    };
    if found.status != expected_status {
        return Err(Mismatch::new(format!("status {expected_status}"), found));
    }
    let Some(object) = found.json.as_ref().filter(|_| found.is_success()) else {
        return Ok(());
    };

    let profile = catalog.profile(read.endpoint);
    let ignored = [&profile.volatile, &profile.progress];
    if has_same_reply(read.endpoint, change.endpoint) {
        compare(&changed.value(), object, &ignored)?;
    }

    let stores_fields = read.path == change.path && change.method != Method::POST;
    if let Body::Json(Value::Object(fields)) = &change.body
        && stores_fields
    {
        // Services normalize other values, such as amounts and country codes.
        let stored = fields.iter().filter(|(name, sent)| {
            let actual = &object[name.as_str()];
            (sent.is_boolean() && actual.is_boolean())
                || (sent.as_u64() > Some(0) && actual.is_u64())
                || (is_word(sent) && is_word(actual))
        });
        for (name, sent) in stored {
            compare(sent, &object[name], &ignored).map_err(|mismatch| mismatch.inside(name))?;
        }
    }
    Ok(())
}

/// Returns whether a value is a text of letters and spaces with a lower-case letter at its end, such as a name.
fn is_word(value: &Value) -> bool {
    let text = value.as_str().unwrap_or_default();
    let is_plain = text
        .chars()
        .all(|letter| letter.is_alphabetic() || letter == ' ');
    is_plain && text.len() > 3 && text.ends_with(char::is_lowercase) && !text.starts_with(' ')
}
