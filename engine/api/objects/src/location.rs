//! `s3://` URLs, which commands and settings accept in place of paths.

use std::{io, path::Path};

/// Hadoop and Spark write the second form.
const SCHEMES: [&str; 2] = ["s3://", "s3a://"];

/// Returns whether a path starts with a URL scheme, such as `s3://` or `gs://`, or with the typo `s3:/`.
pub fn is_url(path: &Path) -> bool {
    let text = path.to_str().unwrap_or("");
    let is_scheme =
        |name: &str| name.len() > 1 && name.bytes().all(|byte| byte.is_ascii_alphanumeric());
    let scheme = text.split_once("://");
    text.starts_with("s3:/") || scheme.is_some_and(|(scheme, _)| is_scheme(scheme))
}

/// The location of an object or a prefix.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct S3Url {
    /// The bucket's name.
    pub bucket: String,
    /// The rest of the URL. As in the AWS CLI, it is not percent-encoded.
    pub key: String,
}

impl S3Url {
    /// Parses a URL. Returns `None` for a local path.
    pub fn parse(path: &Path) -> io::Result<Option<S3Url>> {
        let Some(text) = path.to_str().filter(|_| is_url(path)) else {
            return Ok(None);
        };
        let invalid = |message: &str| Err(io::Error::new(io::ErrorKind::InvalidInput, message));
        let strip = |scheme: &&str| {
            let (head, rest) = text.split_at_checked(scheme.len())?;
            head.eq_ignore_ascii_case(scheme).then_some(rest)
        };
        let Some(rest) = SCHEMES.iter().find_map(strip) else {
            return invalid(
                "only s3:// URLs are supported; for another provider, set its S3 endpoint",
            );
        };

        let (bucket, key) = rest.split_once('/').unwrap_or((rest, ""));
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
        let starts_well = bucket.starts_with(|first: char| first.is_ascii_alphanumeric());
        if !starts_well || !bucket.bytes().all(is_allowed) {
            return invalid("invalid bucket name: expected s3://BUCKET/KEY");
        }
        // HTTP clients and servers would resolve such segments, and address another object.
        let mut segments = key.strip_suffix('/').unwrap_or(key).split('/');
        if !key.is_empty() && segments.any(|segment| ["", ".", ".."].contains(&segment)) {
            return invalid("a key must not contain `//`, or the segments `.` and `..`");
        }
        Ok(Some(S3Url {
            bucket: bucket.to_owned(),
            key: key.to_owned(),
        }))
    }

    /// Returns whether the URL names a whole bucket or ends with `/`.
    pub fn is_directory(&self) -> bool {
        self.key.is_empty() || self.key.ends_with('/')
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> io::Result<Option<(String, String)>> {
        Ok(S3Url::parse(text.as_ref())?.map(|url| (url.bucket, url.key)))
    }

    #[test]
    fn keys_are_taken_literally() {
        for (text, key) in [
            ("s3://lake", ""),
            ("s3://lake/", ""),
            ("S3A://lake/a/", "a/"),
            ("s3://lake/a b+c%20?d#ü", "a b+c%20?d#ü"),
        ] {
            assert_eq!(parse(text).unwrap(), Some(("lake".into(), key.into())));
        }
        assert_eq!(parse("./s3://lake").unwrap(), None);
    }

    #[test]
    fn ambiguous_urls_are_rejected() {
        for text in [
            "gs://lake/a",
            "s3://",
            "s3:/lake/a",
            "s3:///a",
            "s3://../a",
            "s3://key:secret@lake/a",
            "s3://lake//",
            "s3://lake/a//b",
            "s3://lake/a/../b",
        ] {
            assert!(parse(text).is_err(), "{text}");
        }
    }

    proptest::proptest! {
        #[test]
        fn parsed_bucket_and_key_reproduce_the_url(rest in "[ab./é:]{0,9}") {
            if let Ok(Some((bucket, key))) = parse(&format!("s3://{rest}")) {
                assert!(rest == format!("{bucket}/{key}") || rest == bucket);
            }
        }
    }
}
