# A nightly job writes its total into a table of PostgreSQL, and a holder that comes too late writes nothing: see docs/concepts/fencing.md. psql finds
# the database by PGHOST, PGDATABASE and so on.
#
# The table of tokens is the one that fence.Create makes.
psql -q <<'SQL'
CREATE TABLE report (day date PRIMARY KEY, total int NOT NULL);
CREATE TABLE doubledutch_fence (resource text COLLATE "C" PRIMARY KEY, token bigint NOT NULL);
INSERT INTO doubledutch_fence VALUES ('report', 0);
SQL

# The UPDATE returns no row if the fence has a newer token. \gset needs one, so it fails, and ON_ERROR_STOP ends the script and the transaction.
cat > save.sql <<'SQL'
\set ON_ERROR_STOP on
BEGIN;
UPDATE doubledutch_fence SET token = :token WHERE resource = 'report' AND token <= :token RETURNING token \gset
INSERT INTO report VALUES ('2026-11-24', :total) ON CONFLICT (day) DO UPDATE SET total = EXCLUDED.total;
COMMIT;
SQL

doubledutch run report -- sh -c 'echo $DOUBLEDUTCH_TOKEN > early'  # this one will be late
doubledutch run report -- sh -c 'psql -q -v token=$DOUBLEDUTCH_TOKEN -v total=200 -f save.sql'
psql -q -v token=$(cat early) -v total=100 -f save.sql 2>&1 || echo "refused: exit code $?"
# → psql:save.sql:3: error: no rows returned for \gset
# → refused: exit code 3
psql -At -c "SELECT total FROM report"
# → 200
