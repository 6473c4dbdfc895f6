"""Calls a view through Django's request handler, with ATOMIC_REQUESTS. An argument is the view's path."""

import os
import sys

from django.core.wsgi import get_wsgi_application
from django.test import RequestFactory
from driver import serve

os.environ["DJANGO_SETTINGS_MODULE"] = "with_django.settings"
application = get_wsgi_application()


def post() -> None:
    response = application.get_response(RequestFactory().post("/" + "".join(sys.argv[1:])))
    response.close()
    assert response.status_code == 200, response


serve(post)
