//! Webhook secrets, in the format of the Standard Webhooks specification.

use base64::{Engine, engine::general_purpose::STANDARD as BASE64};

/// Minimum key size in bytes.
const MIN_KEY_BYTES: usize = 24;

/// Encodes random bytes as a secret.
pub fn secret(random: [u8; 32]) -> String {
    format!("whsec_{}", BASE64.encode(random))
}

/// Returns the key in a secret, which must be `whsec_` followed by at least 24 bytes in Base64.
pub fn key(secret: &str) -> Option<Vec<u8>> {
    let key = BASE64.decode(secret.strip_prefix("whsec_")?).ok();
    key.filter(|key| key.len() >= MIN_KEY_BYTES)
}
