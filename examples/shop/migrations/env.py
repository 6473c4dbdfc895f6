"""Runs the migrations in the database that PGHOST, PGDATABASE and the other PG variables name."""

from alembic import context
from sqlalchemy import create_engine

with create_engine("postgresql+psycopg://").begin() as connection:
    context.configure(connection)
    context.run_migrations()
