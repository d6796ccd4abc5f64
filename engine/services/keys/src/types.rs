//! Requests and replies. Times are RFC 3339 strings.

use holdfast_api::Grant;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::fmt;

/// A request to create a key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewKeyRequest {
    /// The scopes to grant: scopes, wildcards such as `kv:*`, or `kv:*:app/` for keys with the prefix `app/`. The
    /// calling key must have them all.
    #[schemars(with = "Vec<Grant>")]
    pub scopes: Vec<String>,
    /// A human-readable label, such as the key's owner.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub name: String,
    /// The expiry time, such as `2027-01-01T00:00:00Z`. If omitted, the key never expires.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "date-time"))]
    pub expires_at: Option<String>,
}

/// A key's metadata. The secret is not included, because it is not stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ApiKeyInfo {
    /// The public part of the key, which identifies it.
    pub id: String,
    /// A human-readable label, such as the key's owner.
    pub name: String,
    /// The granted scopes.
    pub scopes: Vec<String>,
    /// The creation time.
    #[schemars(extend("format" = "date-time"))]
    pub created_at: String,
    /// The id of the key that created it, or `anonymous`.
    pub created_by: String,
    /// The expiry time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "date-time"))]
    pub expires_at: Option<String>,
    /// The revocation time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "date-time"))]
    pub revoked_at: Option<String>,
}

/// A newly created key.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct CreatedKey {
    /// The key's metadata.
    #[serde(flatten)]
    pub info: ApiKeyInfo,
    /// The key itself. It is returned only once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// The reason that `key` is missing: an earlier request with the same `Idempotency-Key` created and returned it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
}

/// Omits the secret, because debug output ends up in logs.
impl fmt::Debug for CreatedKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CreatedKey")
            .field("info", &self.info)
            .field("key", &self.key.as_ref().map(|_| "..."))
            .field("note", &self.note)
            .finish()
    }
}

/// A page of keys, newest first, including revoked and expired ones.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct KeysReply {
    /// The keys.
    pub keys: Vec<ApiKeyInfo>,
    /// The cursor of the next page, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secret_is_serialized_but_redacted_in_debug_output() {
        let created = CreatedKey {
            info: ApiKeyInfo {
                id: "000000000000".to_owned(),
                name: String::new(),
                scopes: Vec::new(),
                created_at: String::new(),
                created_by: String::new(),
                expires_at: None,
                revoked_at: None,
            },
            key: Some("the secret".to_owned()),
            note: None,
        };
        assert!(!format!("{created:?}").contains("the secret"));
        let json = serde_json::to_string(&created).expect("it encodes");
        assert!(json.contains("\"key\":\"the secret\""));
        assert_eq!(
            serde_json::from_str::<CreatedKey>(&json).ok(),
            Some(created)
        );
    }
}
