-- Columns named `body` are JSON.

CREATE TABLE bank_rules (
    id TEXT PRIMARY KEY,
    body TEXT NOT NULL
) STRICT, WITHOUT ROWID;

-- The bookings that a file has itemised. Another file may show one as a single line.
CREATE TABLE bank_batches (
    -- The row id of its first line.
    id INTEGER PRIMARY KEY,
    account INTEGER NOT NULL,
    day INTEGER NOT NULL,
    amount INTEGER NOT NULL,
    body TEXT NOT NULL
) STRICT;
CREATE INDEX bank_batches_by_amount ON bank_batches (account, amount, day);
