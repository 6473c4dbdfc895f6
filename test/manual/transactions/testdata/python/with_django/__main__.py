"""Calls the view through Django's request handler, with ATOMIC_REQUESTS."""

import os

from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.test import RequestFactory
from driver import serve

settings.configure(
    DATABASES={
        "default": {
            "ENGINE": "django.db.backends.postgresql",
            "NAME": os.environ["PGDATABASE"],
            "ATOMIC_REQUESTS": True,
        }
    },
    DEBUG_PROPAGATE_EXCEPTIONS=True,
    INSTALLED_APPS=["with_django"],
    ROOT_URLCONF="with_django.urls",
)
application = get_wsgi_application()


def post() -> None:
    response = application.get_response(RequestFactory().post("/"))
    response.close()
    assert response.status_code == 200, response


serve(post)
