# Fenced writes to PostgreSQL: a write with a stale fencing token is rejected. Requires psycopg2
# and the tables that fenced_report.sh creates. See docs/concepts/fencing.md.
import psycopg2
from doubledutch import Client, fence


def save(token, total):
    with fence.POSTGRESQL.transaction(db, "report", token) as sql:
        sql.execute(
            "INSERT INTO report VALUES ('2026-11-24', %s) ON CONFLICT (day) DO UPDATE SET total = EXCLUDED.total", (total,)
        )


dd = Client("http://127.0.0.1:7333")
db = psycopg2.connect("")

with dd.lock("report") as old_lease:
    pass  # this lease ends here, so its fencing token becomes stale
with dd.lock("report") as lease:
    save(lease.token, 400)
try:
    save(old_lease.token, 100)
except fence.Stale as e:
    print("stale:", e.token < e.newest)
# → stale: True
with db, db.cursor() as sql:
    sql.execute("SELECT total FROM report")
    print(sql.fetchone()[0])
# → 400
