-- Columns named `body` and `summary`, and those of invoices_documents, are JSON. Days are counted from 1970-01-01.

-- The seller, its logos, customers, products, rates, series, the numbers at which series are to go on, and webhooks.
CREATE TABLE invoices_records (
    kind TEXT NOT NULL,
    id TEXT NOT NULL,
    body TEXT NOT NULL,
    UNIQUE (kind, id)
) STRICT;

-- The last number that was given in each form, such as INV-2027-{}.
CREATE TABLE invoices_counters (
    form TEXT PRIMARY KEY,
    last INTEGER NOT NULL
) STRICT, WITHOUT ROWID;

-- Invoices and credit notes. Their other tables name them by `place`.
CREATE TABLE invoices (
    place INTEGER PRIMARY KEY AUTOINCREMENT,
    id TEXT NOT NULL UNIQUE,
    number TEXT UNIQUE,
    -- The number's letters and digits in capitals, by which the text of a transfer finds it.
    number_key TEXT,
    customer TEXT NOT NULL,
    corrects TEXT,
    status TEXT NOT NULL,
    open INTEGER NOT NULL,
    -- The day on which it becomes overdue, or gets its next reminder.
    next_day INTEGER,
    summary TEXT NOT NULL
) STRICT;
CREATE INDEX invoices_by_key ON invoices (number_key) WHERE number_key IS NOT NULL;
CREATE INDEX invoices_by_customer ON invoices (customer);
CREATE INDEX invoices_by_corrected ON invoices (corrects) WHERE corrects IS NOT NULL;
CREATE INDEX invoices_by_status ON invoices (status);
CREATE INDEX invoices_unpaid ON invoices (place) WHERE open > 0;
CREATE INDEX invoices_by_open ON invoices (open, customer) WHERE open > 0;
CREATE INDEX invoices_by_day ON invoices (next_day) WHERE next_day IS NOT NULL;

CREATE TABLE invoices_documents (
    place INTEGER PRIMARY KEY,
    -- A hash of the request that made it.
    request INTEGER NOT NULL,
    -- The id of the logo that it shows.
    logo TEXT,
    -- Only while it is one.
    draft TEXT,
    document TEXT NOT NULL
) STRICT;

-- Number, id, customer and references in small letters without accents. A search reads only this.
CREATE TABLE invoices_words (
    place INTEGER PRIMARY KEY,
    words TEXT NOT NULL
) STRICT;

CREATE TABLE invoices_payments (
    place INTEGER NOT NULL,
    id TEXT NOT NULL,
    body TEXT NOT NULL,
    UNIQUE (place, id)
) STRICT;

CREATE TABLE invoices_events (
    id INTEGER PRIMARY KEY AUTOINCREMENT,
    place INTEGER NOT NULL,
    body TEXT NOT NULL
) STRICT;
CREATE INDEX invoices_events_by_invoice ON invoices_events (place);

CREATE TABLE invoices_tasks (
    id INTEGER PRIMARY KEY,
    place INTEGER NOT NULL,
    -- The tasks of one invoice and lane are done in their order.
    lane TEXT NOT NULL,
    state TEXT NOT NULL,
    -- The time at which one that waits is tried again, in nanoseconds.
    retry_at INTEGER,
    -- Counts entries in the order in which the ledger has confirmed them.
    booked INTEGER,
    body TEXT NOT NULL
) STRICT;
CREATE INDEX invoices_tasks_by_invoice ON invoices_tasks (place);
CREATE INDEX invoices_tasks_left ON invoices_tasks (state) WHERE state <> 'done';
CREATE INDEX invoices_tasks_booked ON invoices_tasks (booked) WHERE booked IS NOT NULL;
CREATE INDEX invoices_tasks_by_retry ON invoices_tasks (retry_at) WHERE retry_at IS NOT NULL;

CREATE TABLE invoices_subscriptions (
    id TEXT PRIMARY KEY,
    request INTEGER NOT NULL,
    -- The day on which it is billed next.
    next_day INTEGER,
    is_stuck INTEGER NOT NULL,
    body TEXT NOT NULL
) STRICT;
CREATE INDEX invoices_subscriptions_by_day ON invoices_subscriptions (next_day) WHERE next_day IS NOT NULL;
CREATE INDEX invoices_subscriptions_stuck ON invoices_subscriptions (id) WHERE is_stuck;

CREATE TABLE invoices_bank_lines (
    place INTEGER PRIMARY KEY,
    id TEXT NOT NULL UNIQUE,
    state TEXT NOT NULL,
    body TEXT NOT NULL
) STRICT;
CREATE INDEX invoices_bank_lines_by_state ON invoices_bank_lines (state);
