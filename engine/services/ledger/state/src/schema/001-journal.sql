-- Accounts with a name. Ids are 16 bytes, big endian.
CREATE TABLE ledger_accounts (
    id BLOB PRIMARY KEY,
    name TEXT NOT NULL UNIQUE,
    -- 0 asset, 1 liability, 2 equity, 3 income, 4 expense
    class INTEGER
) STRICT, WITHOUT ROWID;

-- Transactions. One whose transfers were refused, or not made yet, is here, too, and is never shown.
CREATE TABLE ledger_transactions (
    id BLOB PRIMARY KEY,
    name TEXT NOT NULL,
    -- The day in the books, counted from 1970-01-01. NULL: the day on which it was booked.
    day INTEGER,
    description TEXT NOT NULL,
    -- A JSON object of texts.
    notes TEXT NOT NULL,
    -- 1 if it ends a period: it empties the accounts of income and expenses.
    ends_period INTEGER NOT NULL,
    described_at INTEGER NOT NULL
) STRICT, WITHOUT ROWID;

CREATE INDEX ledger_transactions_by_day ON ledger_transactions (day) WHERE day IS NOT NULL;

-- The last day of the last closed period.
CREATE TABLE ledger_closed (
    id INTEGER PRIMARY KEY CHECK (id = 1),
    day INTEGER NOT NULL
) STRICT;
