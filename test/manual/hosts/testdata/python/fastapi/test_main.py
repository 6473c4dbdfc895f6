"""A test by someone who has never heard of the test helper."""

from fastapi.testclient import TestClient
from main import app


def test_documentation_is_served() -> None:
    with TestClient(app) as client:
        assert client.get("/docs").status_code == 200
