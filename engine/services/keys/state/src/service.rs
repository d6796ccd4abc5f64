use crate::{
    Command, KeyId, KeysError, MAX_KEYS, MAX_NAME_BYTES, MAX_SCOPE_BYTES, MAX_SCOPES, NewKey,
    Outcome, query,
};
use holdfast_tables::{ApplyError, Change, Migration, Schema, TableService, params};

/// The maximum number of revoked or expired keys retained; the oldest are purged first. A purged key is rejected as
/// unknown.
pub const MAX_ENDED: u64 = 10_000;

/// The state machine that applies commands to the API key table.
pub struct Keys;

impl TableService for Keys {
    type Command = Command;
    type Outcome = Outcome;
    type Rejection = KeysError;

    const SINCE: u32 = 1;
    const SCHEMA: Schema = Schema {
        name: "keys",
        migrations: &[Migration {
            number: 1,
            name: "keys",
            sql: include_str!("schema/001-keys.sql"),
        }],
    };

    fn apply(
        &self,
        change: &mut Change<'_>,
        command: Command,
    ) -> Result<Outcome, ApplyError<KeysError>> {
        match command {
            Command::Create(new) => create(change, &new),
            Command::Revoke { id } => revoke(change, id),
        }
    }
}

fn create(change: &mut Change<'_>, new: &NewKey) -> Result<Outcome, ApplyError<KeysError>> {
    let now = change.time().as_nanos();
    check(new, now)?;
    if query::find(**change, new.id)?.is_some() {
        return Err(ApplyError::Rejected(KeysError::Taken(new.id)));
    }
    make_room(change, now)?;
    let scopes: Vec<&str> = new.scopes.iter().map(String::as_str).collect();
    change.insert(
        "INSERT INTO api_keys (id, name, hash, scopes, created_at, created_by, expires_at)
         VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7)",
        params![
            new.id.as_str(),
            new.name,
            new.hash.to_string(),
            scopes.join(" "),
            now.cast_signed(),
            new.created_by,
            new.expires_at.map(u64::cast_signed)
        ],
    )?;
    key_outcome(change, new.id)
}

fn revoke(change: &mut Change<'_>, id: KeyId) -> Result<Outcome, ApplyError<KeysError>> {
    let now = change.time().as_nanos().cast_signed();
    // Idempotent: the first revocation time is kept.
    let found = change.execute(
        "UPDATE api_keys SET revoked_at = coalesce(revoked_at, ?2) WHERE id = ?1",
        params![id.as_str(), now],
    )?;
    match found {
        0 => Err(ApplyError::Rejected(KeysError::NotFound(id))),
        _ => key_outcome(change, id),
    }
}

fn key_outcome(change: &mut Change<'_>, id: KeyId) -> Result<Outcome, ApplyError<KeysError>> {
    change.concerns(format!("key {id}"));
    let record = query::find(**change, id)?.expect("it has just been written");
    Ok(Outcome::Key(Box::new(record)))
}

/// Rejects a new key if the active-key limit is reached, and purges the oldest revoked or expired keys beyond their
/// limit.
fn make_room(change: &Change<'_>, now: u64) -> Result<(), ApplyError<KeysError>> {
    let now = now.cast_signed();
    // Counting all rows is cheap, but counting active keys reads each row, so skip that when possible.
    let rows: i64 = change.one("SELECT count(*) FROM api_keys", [], |row| row.get(0))?;
    let rows = rows.cast_unsigned();
    if rows >= MAX_KEYS {
        let in_use: i64 = change.one(
            "SELECT count(*) FROM api_keys
             WHERE revoked_at IS NULL AND (expires_at IS NULL OR expires_at > ?1)",
            [now],
            |row| row.get(0),
        )?;
        if in_use.cast_unsigned() >= MAX_KEYS {
            return Err(ApplyError::Rejected(KeysError::TooMany(MAX_KEYS)));
        }
    }
    if rows > MAX_ENDED {
        change.execute(
            "DELETE FROM api_keys WHERE number IN (
                SELECT number FROM api_keys
                WHERE revoked_at IS NOT NULL OR expires_at <= ?1
                ORDER BY number DESC LIMIT -1 OFFSET ?2)",
            params![now, MAX_ENDED.cast_signed()],
        )?;
    }
    Ok(())
}

fn invalid(field: &str, reason: impl Into<String>) -> ApplyError<KeysError> {
    ApplyError::Rejected(KeysError::Invalid {
        field: field.to_owned(),
        reason: reason.into(),
    })
}

fn check(new: &NewKey, now: u64) -> Result<(), ApplyError<KeysError>> {
    if new.name.len() > MAX_NAME_BYTES || new.name.chars().any(char::is_control) {
        let reason = format!("must be at most {MAX_NAME_BYTES} bytes, without control characters");
        return Err(invalid("name", reason));
    }
    if new.scopes.is_empty() || new.scopes.len() > MAX_SCOPES {
        return Err(invalid(
            "scopes",
            format!("must have 1 to {MAX_SCOPES} entries"),
        ));
    }
    if !new.scopes.iter().all(|scope| is_scope(scope)) {
        let reason = format!(
            "each must consist of 1 to {MAX_SCOPE_BYTES} lower-case letters, digits, `:`, `*`, `_` or `-`"
        );
        return Err(invalid("scopes", reason));
    }
    match new.expires_at {
        Some(at) if at <= now => Err(invalid("expires_at", "must be in the future")),
        // SQLite's integers overflow in the year 2262.
        Some(at) if i64::try_from(at).is_err() => {
            Err(invalid("expires_at", "is too far in the future"))
        }
        _ => Ok(()),
    }
}

fn is_scope(text: &str) -> bool {
    let is_letter =
        |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || b":*_-".contains(&byte);
    (1..=MAX_SCOPE_BYTES).contains(&text.len()) && text.bytes().all(is_letter)
}
