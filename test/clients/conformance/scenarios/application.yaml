# An application that fills its thread pools, blocks its event loop, or is terminated in the middle of its work.

- name: renewal while the shared pools are full
  application: true
  timed: true
  steps:
    - {op: acquire, lock: $a, ttl: 10, lease: l}
    - {op: acquire, lock: $b, ttl: 3600, lease: long}
    - {op: fill_pools}
    - {op: kill_connections, count: 0, kind: reset} # the renewal needs a name lookup
    - {op: pause, after: 12}
    - {op: state, name: $a, want: {held: true}}
    - {op: check, lease: l}
    - {op: release, lease: long}
    - {op: state, name: $b, want: {held: false}}

- name: loss is reported while the shared pools are full
  expires: true
  application: true
  client: {try_timeout: 3600, retry_timeout: 3600}
  timed: true
  steps:
    - {op: acquire, lock: $a, ttl: 4, lease: l}
    - {op: fill_pools}
    - {op: fault, kind: silent}
    - {op: await_loss, lease: l}

- name: renewal while the event loop is blocked
  application: true
  idle: true
  timed: true
  steps:
    - {op: acquire, lock: $a, ttl: 8, lease: l}
    - {op: block, linger: 10}
    - {op: check, lease: l}
    - {op: rival, name: $a, want: held}

- name: SIGTERM releases nothing
  application: true
  steps:
    - {op: terminate_during_work, name: $a, ttl: 3600, want: other, says: [cannot read from the driver]}
    - {op: rival, name: $a, wait: 5, want: held}
