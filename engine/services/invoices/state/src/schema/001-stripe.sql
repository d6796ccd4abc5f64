-- The progress of reading the Stripe account, as JSON. It has at most one row.
CREATE TABLE invoices_stripe_progress (
    id INTEGER PRIMARY KEY CHECK (id = 1),
    body TEXT NOT NULL
) STRICT;

-- The recent events that have been applied. `created` is in seconds.
CREATE TABLE invoices_stripe_events (
    id TEXT PRIMARY KEY,
    created INTEGER NOT NULL
) STRICT, WITHOUT ROWID;
CREATE INDEX invoices_stripe_events_by_time ON invoices_stripe_events (created);

-- The payment intents that name an invoice, and had not paid one when they were reported.
CREATE TABLE invoices_stripe_claims (
    intent TEXT PRIMARY KEY,
    invoice TEXT NOT NULL COLLATE NOCASE
) STRICT, WITHOUT ROWID;
CREATE INDEX invoices_stripe_claims_by_invoice ON invoices_stripe_claims (invoice);

CREATE TABLE invoices_stripe_transactions (
    sequence INTEGER PRIMARY KEY,
    id TEXT NOT NULL UNIQUE,
    day INTEGER NOT NULL,
    -- Whether it is a payout or a separate fee that is not booked yet.
    is_pending INTEGER NOT NULL,
    body TEXT NOT NULL
) STRICT;
CREATE INDEX invoices_stripe_transactions_pending ON invoices_stripe_transactions (day) WHERE is_pending;

-- The balance transactions that have been booked, by themselves or with a payment.
CREATE TABLE invoices_stripe_booked (
    id TEXT PRIMARY KEY
) STRICT, WITHOUT ROWID;

CREATE TABLE invoices_stripe_payouts (
    id TEXT PRIMARY KEY,
    body TEXT NOT NULL
) STRICT, WITHOUT ROWID;

-- The collection methods that users have set, as JSON.
CREATE TABLE invoices_collection (
    place INTEGER PRIMARY KEY,
    method TEXT NOT NULL
) STRICT;
