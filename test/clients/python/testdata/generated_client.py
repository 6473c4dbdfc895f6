"""Uses a client that openapi-python-client has generated into the package "generated".

Usage: generated_client.py URL
"""

import sys

from generated import Client
from generated.api.locks import acquire_lock, acquire_set, list_locks, release_lock
from generated.api.tasks import claim_task, complete_task
from generated.models import Acquire, AcquireSet, Claim, CompleteTaskBody, NamedLock

client = Client(sys.argv[1], raise_on_unexpected_status=True)

grant = acquire_lock.sync("db", client=client, body=Acquire(ttl=600))
print("second acquire:", acquire_lock.sync("db", client=client, body=Acquire()).code)
print("released:", release_lock.sync("db", client=client, lock_key=grant.key).released)

acquire_set.sync(client=client, body=AcquireSet(names=["a", NamedLock(name="b")], ttl=600))
acquire_set.sync(client=client, body=AcquireSet(any_=["b", "c"], ttl=600))
print("held:", *(lock.name for lock in list_locks.sync(client=client).locks))

claim = claim_task.sync("migrate", client=client, body=Claim(ttl=600))
complete_task.sync("migrate", client=client, body=CompleteTaskBody(key=claim.key, result="42"))
print("result:", claim_task.sync("migrate", client=client, body=Claim()).result)
