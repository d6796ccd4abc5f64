-- Columns named `body` are JSON. Days are counted from 1970-01-01, and amounts are in minor units.

CREATE TABLE bank_accounts (
    place INTEGER PRIMARY KEY,
    id TEXT NOT NULL UNIQUE,
    -- The service that has defined the account, or ''.
    owner TEXT NOT NULL,
    body TEXT NOT NULL
) STRICT;

CREATE TABLE bank_lines (
    place INTEGER PRIMARY KEY,
    id TEXT NOT NULL UNIQUE,
    account INTEGER NOT NULL,
    day INTEGER NOT NULL,
    amount INTEGER NOT NULL,
    -- A hash of the file that first reported the line.
    file INTEGER NOT NULL,
    -- One bit for each format that has reported the line on `day`.
    formats INTEGER NOT NULL,
    is_booked INTEGER NOT NULL,
    state INTEGER NOT NULL,
    -- The service that has matched the line, or has given the reason for its review, or ''.
    service TEXT NOT NULL,
    is_dismissed INTEGER NOT NULL,
    body TEXT NOT NULL
) STRICT;
CREATE INDEX bank_lines_by_amount ON bank_lines (account, amount, day, file, formats);
CREATE INDEX bank_lines_booked ON bank_lines (account, day, amount) WHERE is_booked;
CREATE INDEX bank_lines_by_state ON bank_lines (state);
CREATE INDEX bank_lines_dismissed ON bank_lines (place) WHERE is_dismissed;

-- The line that each position of each imported file stands for. Two positions of a file are never the same line.
CREATE TABLE bank_positions (
    file INTEGER NOT NULL,
    position INTEGER NOT NULL,
    line INTEGER NOT NULL,
    PRIMARY KEY (file, position),
    UNIQUE (file, line)
) STRICT, WITHOUT ROWID;

-- Ledger entries. They stay, so that a ledger which has lost them can be filled again.
CREATE TABLE bank_entries (
    sequence INTEGER PRIMARY KEY,
    is_booked INTEGER NOT NULL DEFAULT 0,
    -- The reason why the ledger has rejected the entry.
    error TEXT,
    body TEXT NOT NULL
) STRICT;
CREATE INDEX bank_entries_pending ON bank_entries (sequence) WHERE NOT is_booked AND error IS NULL;
CREATE INDEX bank_entries_rejected ON bank_entries (sequence) WHERE error IS NOT NULL;
