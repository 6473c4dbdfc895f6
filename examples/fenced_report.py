# A holder that comes too late writes nothing: see docs/concepts/fencing.md. It needs psycopg2, and a PostgreSQL with the tables that fenced_report.sh makes.
import psycopg2
from doubledutch import Client, fence


def save(token, total):
    with fence.POSTGRESQL.transaction(db, "report", token) as sql:
        sql.execute(
            "INSERT INTO report VALUES ('2026-11-24', %s) ON CONFLICT (day) DO UPDATE SET total = EXCLUDED.total", (total,)
        )


dd = Client("http://127.0.0.1:7333")
db = psycopg2.connect("")

with dd.lock("report") as early:
    pass  # this one will be late
with dd.lock("report") as lease:
    save(lease.token, 400)
try:
    save(early.token, 100)
except fence.Stale as e:
    print("late:", e.token < e.newest)
# → late: True
with db, db.cursor() as sql:
    sql.execute("SELECT total FROM report")
    print(sql.fetchone()[0])
# → 400
