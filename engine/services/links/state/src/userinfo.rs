//! Handles user names and passwords in URLs. They are sent only to their own origin and never shown.

use std::borrow::Cow;
use url::Url;

/// Removes user name and password from a URL.
pub fn without(text: &str) -> Cow<'_, str> {
    let Some(start) = text.find("://").map(|at| at + 3) else {
        return Cow::Borrowed(text);
    };
    let end = text[start..].find(['/', '\\', '?', '#']);
    let end = end.map_or(text.len(), |at| start + at);
    match text[start..end].rfind('@') {
        Some(at) => Cow::Owned(format!("{}{}", &text[..start], &text[start + at + 1..])),
        None => Cow::Borrowed(text),
    }
}

/// Copies user name and password from `page` to a URL of the same origin that has none.
pub fn share(page: &Url, url: &mut Url) {
    let is_bare = |url: &Url| url.username().is_empty() && url.password().is_none();
    if is_bare(page) || !is_bare(url) || page.origin() != url.origin() {
        return;
    }
    // On a URL with a host these cannot fail.
    let _ = url.set_username(page.username());
    let _ = url.set_password(page.password());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_userinfo_is_stripped_from_urls() {
        for (with, out) in [
            ("http://a:b@h.test/x@y", "http://h.test/x@y"),
            ("https://a@h.test", "https://h.test"),
            ("https://a:p@ss@h.test?q=@", "https://h.test?q=@"),
            (
                "https://h.test/?to=http://a:b@c/",
                "https://h.test/?to=http://a:b@c/",
            ),
            ("mailto:a@h.test", "mailto:a@h.test"),
            ("/x@y", "/x@y"),
        ] {
            assert_eq!(without(with), out);
        }
    }

    #[test]
    fn credentials_are_inherited_only_by_same_origin_urls() {
        let page = Url::parse("http://a:b@h.test/x").expect("a URL");
        let shared = |text: &str| {
            let mut url = Url::parse(text).expect("a URL");
            share(&page, &mut url);
            String::from(url)
        };
        assert_eq!(shared("http://h.test/y"), "http://a:b@h.test/y");
        for other in ["http://c@h.test/", "https://h.test/", "http://i.test/"] {
            assert_eq!(shared(other), other);
        }
    }
}
