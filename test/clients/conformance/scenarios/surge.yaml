# The keeper has its own connections. During the fault "surge", a node serves only renewals and releases,
# and only on connections that have carried a renewal before. A lease that is valid after a surge of one
# TTL has been renewed during it.
#
# Each scenario first waits for two renewals, because an event loop may make the first one while its
# renewal thread starts. The other servers have no leader until then, so that the client starts on the first.

- name: other requests leave the connection alone
  routes: [http1, http2]
  idle: true
  timed: true
  client: {try_timeout: 1, retry_timeout: 3600}
  steps:
    - {op: acquire, lock: $a, ttl: 9, wait: 60, lease: l}
    - &renewed {op: responded, method: POST, path: /renew, status: 200}
    - {op: fault}
    - *renewed
    - {op: fault, kind: surge}
    - {op: inspect, name: $b, lease: read, background: true}
    - {op: fault_over, after: 9}
    - {op: check, lease: l}
    - {op: await, lease: read}

- name: renewals stay when other requests leave their node
  servers: [healthy, no_leader]
  idle: true
  timed: true
  steps:
    - {op: acquire, lock: $a, ttl: 9, wait: 60, lease: l}
    - *renewed
    - {op: fault}
    - *renewed
    - {op: fault, server: 1}
    - {op: fault, kind: no_leader, method: GET}
    - {op: inspect, name: $b}
    - *renewed
    - {op: responded, server: 1, method: POST, path: /renew, status: 200, at_most: 0}

# The client lists the session's locks after each renewal, and those reads time out.
- name: check of a session leaves the connection alone
  idle: true
  timed: true
  client: {try_timeout: 1}
  steps:
    - {op: open_session, session: s, ttl: 9}
    - {op: acquire, session: s, lock: $a, wait: 60, lease: l}
    - *renewed
    - {op: fault}
    - *renewed
    - {op: fault, kind: surge}
    - {op: fault_over, after: 14}
    - {op: check, lease: l}
    - {op: end_session, session: s}

# The second lease is granted just after a renewal of the first, so the two are due together. There is only
# one connection that works, at only one of the nodes.
- name: renewals that coincide share the connection
  servers: [healthy, no_leader, no_leader]
  idle: true
  timed: true
  steps:
    - {op: acquire, lock: $a, ttl: 12, wait: 60, lease: a}
    - *renewed
    - {op: fault}
    - *renewed
    - {op: acquire, lock: $b, ttl: 12, wait: 60, lease: b}
    - {op: fault, kind: surge, delay: 1}
    - {op: fault, server: 1, kind: surge}
    - {op: fault, server: 2, kind: surge}
    - {op: fault_over, after: 12}
    - {op: check, lease: a}
    - {op: check, lease: b}
