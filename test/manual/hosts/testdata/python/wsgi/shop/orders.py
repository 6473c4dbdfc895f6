import os
from urllib.request import urlopen


def consume_one_batch(token: int) -> None:
    urlopen(os.environ["WORK_URL"]).close()
