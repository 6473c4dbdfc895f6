# Every request that an operation sends. A change here changes the operation's latency and the load on
# the servers: /v1/holds, for example, costs a linearizable read, and a lock's own route does not.

- name: lock with the default TTL
  timed: true
  steps:
    - {op: acquire, lock: $a, wait: -1, lease: l}
    - {op: release, lease: l}
    - {op: requests, want: {sent: [POST /v1/locks/$a, DELETE /v1/locks/$a]}}

- name: try
  steps:
    - {op: rival, name: $held}
    - {op: acquire, lock: $held, want: held}
    - {op: acquire, lock: $a, ttl: 3600, lease: l}
    - {op: release, lease: l}
    - {op: requests, want: {sent: [POST /v1/locks/$held, POST /v1/locks/$a, DELETE /v1/locks/$a]}}

- name: session
  steps:
    - {op: open_session, session: s, ttl: 3600}
    - {op: acquire, session: s, lock: $a, lease: l}
    - {op: release, lease: l}
    - {op: end_session, session: s}
    - {op: requests, want: {sent: [POST /v1/sessions, POST /v1/locks/$a, DELETE /v1/locks/$a, DELETE /v1/sessions/ID]}}

- name: once
  steps:
    - {op: once, name: $t, ttl: 3600, result: first, want: {ran: true}}
    - {op: once, name: $t, ttl: 3600, result: second, want: {result: first}}
    - {op: requests, want: {sent: [POST /v1/tasks/$t, POST /v1/tasks/$t/complete, POST /v1/tasks/$t]}}

- name: renewal of a lock
  idle: true
  timed: true
  steps:
    - {op: acquire, lock: $a, ttl: 9, lease: l}
    - {op: responded, method: POST, path: /renew, status: 200}
    - {op: release, lease: l}
    - {op: requests, want: {sent: [POST /v1/locks/$a, POST /v1/renew, DELETE /v1/locks/$a]}}

- name: renewal of a session
  idle: true
  timed: true
  steps:
    - {op: open_session, session: s, ttl: 9}
    - {op: acquire, session: s, lock: $a}
    - {op: responded, method: GET, status: 200}
    - {op: end_session, session: s}
    - op: requests
      want: {sent: [POST /v1/sessions, POST /v1/locks/$a, POST /v1/renew, GET /v1/sessions/ID, DELETE /v1/sessions/ID]}

- name: renewal by the first name
  forms: [names, any]
  idle: true
  timed: true
  steps:
    - {op: acquire, lock: $gpu/0, ttl: 9, lease: l}
    - {op: responded, method: POST, path: $gpu/0/renew, status: 200}
    - {op: release, lease: l}
    - {op: requests, want: {sent: [POST /v1/locks, POST /v1/renew, DELETE /v1/locks/$gpu/0]}}

- name: renewal of a pool by the granted name
  idle: true
  timed: true
  steps:
    - {op: rival, name: $a}
    - {op: acquire, any: [$a, $b], ttl: 9, lease: l}
    - {op: responded, method: POST, path: $b/renew, status: 200}
    - {op: release, lease: l}
    - {op: requests, want: {sent: [POST /v1/locks, POST /v1/renew, DELETE /v1/locks/$b]}}

- name: multi-lock in a session
  steps:
    - {op: open_session, session: s, ttl: 3600}
    - {op: acquire, session: s, names: [$a, $b], lease: l}
    - {op: release, lease: l}
    - {op: state, name: $b, want: {held: false}}
    - {op: end_session, session: s}
    - {op: requests, want: {sent: [POST /v1/sessions, POST /v1/locks, DELETE /v1/locks/$a, DELETE /v1/sessions/ID]}}

- name: force-release of a lock that the route does not name
  steps:
    - {op: acquire, names: [$a, $b], ttl: 3600, lease: l}
    - {op: break, name: $b}
    - {op: release, lease: l, want: lost}
    - {op: state, name: $b, want: {held: false}}
    - {op: requests, want: {sent: [POST /v1/locks, DELETE /v1/locks/$a]}}
