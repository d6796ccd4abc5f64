-- Accounts, rails, recipients, rules and webhooks, and the service's own notes, in JSON. Times are seconds since 1970, and days count from then.
CREATE TABLE payouts_records (
    kind TEXT NOT NULL,
    id TEXT NOT NULL,
    body TEXT NOT NULL,
    PRIMARY KEY (kind, id)
) STRICT, WITHOUT ROWID;

-- A payout as it was ordered. A row never changes.
CREATE TABLE payouts_orders (
    place INTEGER PRIMARY KEY,
    code TEXT NOT NULL UNIQUE,
    list TEXT,
    source TEXT NOT NULL,
    body TEXT NOT NULL
) STRICT;
CREATE INDEX payouts_orders_by_list ON payouts_orders (list) WHERE list IS NOT NULL;

-- `id` is 16 times the order's place, plus the attempt's number. `due` is the time by which the next thing is to happen, if anything is.
CREATE TABLE payouts_attempts (
    id INTEGER PRIMARY KEY,
    status INTEGER NOT NULL,
    since INTEGER NOT NULL,
    rail TEXT NOT NULL,
    amount INTEGER NOT NULL,
    fee INTEGER NOT NULL,
    needs INTEGER NOT NULL,
    earliest INTEGER NOT NULL,
    due INTEGER,
    arrives INTEGER NOT NULL,
    file INTEGER,
    trace INTEGER,
    marks INTEGER NOT NULL,
    more TEXT
) STRICT;
CREATE INDEX payouts_attempts_due ON payouts_attempts (status, rail, due) WHERE due IS NOT NULL;
CREATE INDEX payouts_attempts_by_file ON payouts_attempts (file) WHERE file IS NOT NULL;
CREATE INDEX payouts_attempts_by_trace ON payouts_attempts (trace) WHERE trace IS NOT NULL;

-- Triggers write the events, so that no change of status can lack one.
CREATE TABLE payouts_events (
    sequence INTEGER PRIMARY KEY,
    time INTEGER NOT NULL,
    attempt INTEGER NOT NULL,
    status INTEGER NOT NULL
) STRICT;
CREATE INDEX payouts_events_by_attempt ON payouts_events (attempt);
CREATE TRIGGER payouts_attempt_begins AFTER INSERT ON payouts_attempts BEGIN
    INSERT INTO payouts_events (time, attempt, status) VALUES (new.since, new.id, new.status);
END;
CREATE TRIGGER payouts_attempt_goes_on AFTER UPDATE OF status ON payouts_attempts WHEN new.status <> old.status BEGIN
    INSERT INTO payouts_events (time, attempt, status) VALUES (new.since, new.id, new.status);
END;

-- Transfers for the ledger, which are booked in this order. They stay, so that a ledger which has lost them can be filled again.
CREATE TABLE payouts_entries (
    sequence INTEGER PRIMARY KEY,
    time INTEGER NOT NULL,
    subject TEXT NOT NULL,
    step INTEGER NOT NULL,
    debit TEXT NOT NULL,
    credit TEXT NOT NULL,
    amount INTEGER NOT NULL,
    currency TEXT NOT NULL,
    attempt INTEGER,
    is_refused INTEGER NOT NULL DEFAULT 0
) STRICT;

-- Files for banks. `awaits_debit` is set while a statement may still show the whole file as one line.
CREATE TABLE payouts_files (
    place INTEGER PRIMARY KEY,
    id TEXT NOT NULL UNIQUE,
    state INTEGER NOT NULL,
    awaits_debit INTEGER NOT NULL,
    body TEXT NOT NULL
) STRICT;
CREATE INDEX payouts_files_under_way ON payouts_files (state) WHERE state < 3;
CREATE INDEX payouts_files_awaiting ON payouts_files (awaits_debit) WHERE awaits_debit = 1;

CREATE TABLE payouts_contents (
    file INTEGER PRIMARY KEY,
    deflated BLOB NOT NULL
) STRICT;

-- Files from banks.
CREATE TABLE payouts_answers (
    place INTEGER PRIMARY KEY,
    id TEXT NOT NULL UNIQUE,
    body TEXT NOT NULL
) STRICT;

-- Lines of statements. Only those that are not matched keep their text.
CREATE TABLE payouts_lines (
    place INTEGER PRIMARY KEY,
    id TEXT NOT NULL UNIQUE,
    state INTEGER NOT NULL,
    body TEXT
) STRICT;
CREATE INDEX payouts_lines_open ON payouts_lines (state) WHERE state < 2;

-- Things that a person must look at.
CREATE TABLE payouts_findings (
    place INTEGER PRIMARY KEY,
    id TEXT NOT NULL UNIQUE,
    time INTEGER NOT NULL,
    text TEXT NOT NULL,
    is_open INTEGER NOT NULL
) STRICT;
CREATE INDEX payouts_findings_open ON payouts_findings (is_open) WHERE is_open = 1;
