//! The signatures of Stripe's events and of Standard Webhooks.

use data_encoding::{BASE64, HEXLOWER};
use http::HeaderName;
use serde_json::Value;
use sha2::{Digest, Sha256};

/// Computes HMAC-SHA256 (RFC 2104) with a key of at most 64 bytes.
fn hmac(key: &[u8], message: &str) -> Vec<u8> {
    let hash = |pad: u8, data: &[u8]| {
        let mut block = [pad; 64];
        block
            .iter_mut()
            .zip(key)
            .for_each(|(byte, key)| *byte ^= key);
        Sha256::new()
            .chain_update(block)
            .chain_update(data)
            .finalize()
            .to_vec()
    };
    hash(0x5c, &hash(0x36, message.as_bytes()))
}

/// Returns the `Stripe-Signature` header. As during a key rotation, it also has a signature by another key.
pub fn stripe_header(secret: &str, seconds: i64, event: &Value) -> (HeaderName, String) {
    let message = format!("{seconds}.{event}");
    let [old, current] =
        ["whsec_old", secret].map(|key| HEXLOWER.encode(&hmac(key.as_bytes(), &message)));
    (
        HeaderName::from_static("stripe-signature"),
        format!("t={seconds},v1={old},v1={current}"),
    )
}

/// Returns the `webhook-signature` header for a secret of the form `whsec_…`.
pub fn webhook_signature(secret: &str, id: &str, timestamp: &str, body: &str) -> String {
    let key = BASE64.decode(secret.trim_start_matches("whsec_").as_bytes());
    let signature = hmac(
        &key.unwrap_or_default(),
        &format!("{id}.{timestamp}.{body}"),
    );
    format!("v1,{}", BASE64.encode(&signature))
}
