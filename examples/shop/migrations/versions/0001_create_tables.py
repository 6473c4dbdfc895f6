"""Creates the shop's tables."""

from alembic import op
from doubledutch import fence

revision = "0001"
down_revision = None


def upgrade() -> None:
    op.execute(fence.POSTGRESQL.schema)
    op.execute("""
        CREATE TABLE customers (name text PRIMARY KEY, spent bigint NOT NULL);
        CREATE TABLE orders (
            customer text REFERENCES customers,
            id text,
            amount integer NOT NULL,
            placed_at timestamptz NOT NULL DEFAULT now(),
            invoice bigint UNIQUE,
            PRIMARY KEY (customer, id)
        );
        CREATE INDEX orders_without_invoice ON orders (placed_at) WHERE invoice IS NULL;

        CREATE TABLE points (customer text PRIMARY KEY, points bigint NOT NULL);
        CREATE TABLE points_position (last_invoice bigint NOT NULL);
        INSERT INTO points_position VALUES (0);

        CREATE TABLE daily_sales (day date PRIMARY KEY, amount bigint NOT NULL);
    """)


def downgrade() -> None:
    op.execute("DROP TABLE daily_sales, points_position, points, orders, customers, doubledutch_fence")
