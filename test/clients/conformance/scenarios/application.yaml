# An application that fills its thread pools, or is terminated in the middle of its work.

- name: renewal while the shared pools are full
  application: true
  steps:
    - {op: acquire, lock: $a, ttl: 10, lease: l}
    - {op: fill_pools}
    - {op: kill_connections, count: 0, kind: reset} # the renewal needs a name lookup
    - {op: rival, name: $a, wait: 12, want: held}
    - {op: check, lease: l}
    - {op: release, lease: l}
    - {op: state, name: $a, want: {held: false}, within: 0}

- name: loss is reported while the shared pools are full
  application: true
  steps:
    - {op: acquire, lock: $a, ttl: 4, lease: l}
    - {op: fill_pools}
    - {op: fault, kind: silent}
    - {op: await_loss, lease: l, within: 4}

- name: SIGTERM releases nothing while a child process works
  application: true
  steps:
    - {op: terminate_during_work, name: $a, ttl: 600, want: other, says: [cannot read from the driver]}
    - {op: rival, name: $a, wait: 5, want: held}
