-- Records how PostgreSQL groups each pair of operators. It needs a superuser, and leaves nothing behind:
--     psql -XAtq -f record_precedence.sql > precedence.txt
-- Every operator is defined for booleans, so both groupings have valid types, and a view's definition shows which one was parsed.
\set ON_ERROR_STOP
BEGIN;
CREATE DOMAIN flag AS boolean;
CREATE TABLE operands (a boolean, b boolean, c boolean, x boolean);
CREATE FUNCTION pg_catalog.timezone(boolean, boolean) RETURNS boolean RETURN true;
CREATE FUNCTION sign(boolean) RETURNS boolean RETURN true;
CREATE OPERATOR - (rightarg = boolean, function = sign);
CREATE OPERATOR + (rightarg = boolean, function = sign);
SELECT format('CREATE OPERATOR %s (leftarg = boolean, rightarg = boolean, function = timezone)', symbol)
FROM string_to_table('~ ~* !~ !~* ~~ ~~* !~~ !~~* || & | -> ->> + - * / % ^', ' ') symbol \gexec

CREATE TABLE operators AS SELECT * FROM regexp_split_to_table(
    'a OR b, a AND b, NOT b, a IS NULL, a IS NOT NULL, a ISNULL, a NOTNULL, a IS TRUE, a IS NOT TRUE, a IS FALSE, a IS NOT FALSE,
    a IS UNKNOWN, a IS NOT UNKNOWN, a IS DISTINCT FROM b, a IS NOT DISTINCT FROM b, a = b, a <> b, a != b, a < b, a <= b, a > b,
    a >= b, a = ANY (ARRAY[x]), a <> ALL (ARRAY[x]), a BETWEEN x AND b, a NOT BETWEEN x AND b, a IN (x), a NOT IN (x), a LIKE b,
    a NOT LIKE b, a ILIKE b, a NOT ILIKE b, a ~ b, a ~* b, a !~ b, a !~* b, a ~~ b, a ~~* b, a !~~ b, a !~~* b, a || b, a & b, a | b,
    a -> b, a ->> b, a OPERATOR(pg_catalog.=) b, a + b, a - b, a * b, a / b, a % b, a ^ b, a AT TIME ZONE b, - b, + b, a ::flag',
    ',\s+') WITH ORDINALITY AS listed (form, place);

CREATE FUNCTION parsed(expression text) RETURNS text LANGUAGE plpgsql AS $$
DECLARE definition text;
BEGIN
    EXECUTE format('CREATE VIEW probe AS SELECT (%s) AS result FROM operands', expression);
    definition := pg_get_viewdef('probe');
    -- Undoes the view, and releases its lock.
    RAISE no_data_found;
EXCEPTION WHEN no_data_found OR syntax_error THEN RETURN definition;
END $$;

CREATE FUNCTION winner(form text, tail text) RETURNS text RETURN CASE coalesce(parsed(form || tail), 'error')
    WHEN 'error' THEN '-'
    WHEN parsed('(' || form || ')' || tail) THEN 'L'
    WHEN parsed(regexp_replace(form, 'b$', '(b') || tail || ')') THEN 'R'
END;

SELECT '# PostgreSQL ' || current_setting('server_version_num')::int / 10000 || '. Rows: the first operator. Columns: the second, in the'
    || ' same order without prefix operators. L: the first binds tighter. R: the second. -: syntax error.';
SELECT string_agg(winner(one.form, regexp_replace(substr(other.form, 2), 'b$', 'c')), '' ORDER BY other.place) || ' ' || one.form
FROM operators one, operators other WHERE other.form LIKE 'a %' GROUP BY one.place, one.form ORDER BY one.place;
ROLLBACK;
