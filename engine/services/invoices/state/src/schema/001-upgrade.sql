-- The names and IBANs that customers have or have had, by which a bank line finds its payer.
CREATE TABLE invoices_payers (
    key TEXT NOT NULL,
    customer TEXT NOT NULL,
    PRIMARY KEY (key, customer)
) STRICT, WITHOUT ROWID;

-- What Stripe has reported about each payment. `id` is that of its payment intent, or of a charge that has none.
CREATE TABLE invoices_stripe (
    sequence INTEGER PRIMARY KEY,
    id TEXT NOT NULL UNIQUE,
    charge TEXT,
    -- The invoice that it pays.
    place INTEGER,
    -- The times from which it raises the alarm, and at which its fees are looked up, in nanoseconds.
    alarm_at INTEGER,
    lookup_at INTEGER,
    body TEXT NOT NULL
) STRICT;
CREATE INDEX invoices_stripe_by_charge ON invoices_stripe (charge) WHERE charge IS NOT NULL;
CREATE INDEX invoices_stripe_by_invoice ON invoices_stripe (place) WHERE place IS NOT NULL;
CREATE INDEX invoices_stripe_by_alarm ON invoices_stripe (alarm_at) WHERE alarm_at IS NOT NULL;
CREATE INDEX invoices_stripe_by_lookup ON invoices_stripe (lookup_at) WHERE lookup_at IS NOT NULL;

-- Finds the invoice of a Stripe payment that an older version has recorded.
CREATE INDEX invoices_payments_by_stripe_id ON invoices_payments (id) WHERE substr(id, 1, 7) = 'stripe:';

-- The invoices that hold a customer's credit. The summary of a new row is not JSON yet.
CREATE INDEX invoices_overpaid ON invoices (customer)
    WHERE CASE WHEN open = 0 AND number IS NOT NULL THEN summary ->> 'overpaid' END > 0;
