"""Calls the example with one session per request."""

from driver import serve
from sqlalchemy import create_engine
from sqlalchemy.orm import Session

from .example import increment

engine = create_engine("postgresql+psycopg://")


def handle() -> None:
    with Session(engine) as session:
        increment(session)


serve(handle)
