# Closing a client. README.md defines the two behaviours.

- name: never releases a lock
  forms: [lock, names, any]
  steps:
    - {op: acquire, lock: $a, ttl: 3600}
    - {op: close}
    - {op: close}
    - {op: rival, name: $a, want: held}

- name: never ends a session
  steps:
    - {op: open_session, session: s}
    - {op: acquire, lock: $a, session: s}
    - {op: close}
    - {op: rival, name: $a, want: held}

- name: final for holders and later calls
  close: final
  steps:
    - {op: acquire, lock: $a, lease: l}
    - {op: acquire, lock: $c, lease: other}
    - {op: check, lease: l}
    - {op: close}
    - {op: check, lease: l, want: closed}
    - {op: check, lease: other, want: closed}
    - {op: acquire, lock: $b, want: closed}
    - {op: inspect, name: $a, want: closed}
    - {op: state, name: $b, want: {held: false}}

- name: final for waiters
  close: final
  forms: [lock, names, any]
  timed: true
  steps:
    - {op: rival, name: $a}
    - {op: acquire, lock: $a, wait: -1, lease: waiter, background: true}
    - {op: state, name: $a, want: {queue_length: 1}}
    - {op: close}
    - {op: await, lease: waiter, want: closed}
    - {op: responded, method: DELETE, status: 200} # the server would drop the waiter by itself after a few seconds
    - {op: state, name: $a, want: {queue_length: 0}}

- name: holders keep renewing and later calls work
  close: reusable
  timed: true
  steps:
    - {op: acquire, lock: $a, ttl: 5, lease: l}
    - {op: close}
    - {op: pause, after: 6}
    - {op: inspect, name: $a, want: {held: true}}
    - {op: check, lease: l}
    - {op: release, lease: l}
    - {op: inspect, name: $a, want: {held: false}}

- name: waiters keep waiting
  close: reusable
  steps:
    - {op: rival, name: $a}
    - {op: acquire, lock: $a, wait: -1, lease: waiter, background: true}
    - {op: state, name: $a, want: {queue_length: 1}}
    - {op: close}
    - {op: break, name: $a, now: true}
    - {op: await, lease: waiter}
    - {op: check, lease: waiter}
