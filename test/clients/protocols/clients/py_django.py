"""django-mysql's lock, with separate databases for locks and data."""

import importlib.metadata
import threading
import time

from check import check, missing

try:
    import django
    from django.conf import settings
    from django.core.checks import run_checks
    from django_mysql.exceptions import TimeoutError
    from django_mysql.locks import Lock
except ImportError:
    missing("django-mysql: run tools/install protocol-clients")


def configuration(host, port):
    data = {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}
    locks = {"ENGINE": "django.db.backends.mysql", "NAME": "app", "HOST": host, "PORT": port, "USER": "worker"}
    settings.configure(INSTALLED_APPS=["django_mysql"], DATABASES={"default": data, "locks": locks, "others": locks.copy()})
    django.setup()
    assert run_checks(databases=["locks"]) == []


def lock(host, port):
    with Lock("lock", using="locks") as mine:
        assert mine.is_held()
        try:
            Lock("lock", acquire_timeout=0, using="others").acquire()
        except TimeoutError:
            pass
        else:
            raise AssertionError("two clients hold the lock")
    assert not mine.is_held()


def wait(host, port):
    taken = threading.Event()

    def work():
        with Lock("wait", using="locks"):
            taken.set()
            time.sleep(0.3)

    threading.Thread(target=work).start()
    taken.wait()
    with Lock("wait", using="locks"):  # each thread has its own connection
        pass


version = importlib.metadata.version("django-mysql")
check(f"{version} on Django {django.get_version()}", [configuration, lock, wait])
