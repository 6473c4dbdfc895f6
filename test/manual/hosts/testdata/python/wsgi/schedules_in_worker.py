"""A configuration of gunicorn that starts a job in each worker, after gevent's monkey patch."""

from contextlib import ExitStack

jobs = ExitStack()


def post_worker_init(worker: object) -> None:
    from doubledutch import Client
    from shop.reports import send_report

    jobs.enter_context(Client().schedule("shop/report", send_report, every=1))


def worker_exit(server: object, worker: object) -> None:
    jobs.close()
