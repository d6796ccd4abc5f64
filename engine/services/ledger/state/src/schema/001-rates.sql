-- The currency in which the company reports, as an ISO 4217 code.
CREATE TABLE ledger_home_currency (
    id INTEGER PRIMARY KEY CHECK (id = 1),
    currency TEXT NOT NULL
) STRICT;

CREATE TABLE ledger_rates (
    currency TEXT NOT NULL,
    -- The first day of the rate, such as 2027-01-31.
    date TEXT NOT NULL,
    -- The units of the home currency for one unit of `currency`, as a decimal.
    rate TEXT NOT NULL,
    PRIMARY KEY (currency, date)
) STRICT, WITHOUT ROWID;
