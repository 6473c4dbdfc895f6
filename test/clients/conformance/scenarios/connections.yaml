# A connection does not outlive its credential, or its usefulness.
# The fault "hold" keeps a request on its way until "resume", while its credential is replaced.

- name: new secret after a 401
  routes: &all [http1, http2, http1-proxy, http2-proxy]
  env: ["DOUBLEDUTCH_API_KEY_FILE={secret_file}"]
  client: {try_timeout: 3600, retry_timeout: 3600}
  steps:
    - {op: fault, kind: hold, method: POST, times: 1}
    - {op: acquire, lock: $a, ttl: 3600, lease: l, background: true}
    - {op: fault_over}
    - {op: rotate}
    - {op: store_secret}
    - {op: resume}
    - {op: await, lease: l}

    - {op: fault, kind: hold, method: GET, times: 1}
    - {op: inspect, name: $a, lease: read, background: true}
    - {op: fault_over}
    - {op: rotate}
    - {op: store_secret}
    - {op: resume}
    - {op: await, lease: read, want: {held: true}}

    - {op: fault, kind: hold, path: /events, times: 1}
    - {op: watch, name: $b, lease: w, background: true}
    - {op: fault_over}
    - {op: rotate}
    - {op: store_secret}
    - {op: resume}
    - {op: responded, method: GET, status: 200, stream: true}
    - {op: rival, name: $b}
    - {op: await, lease: w}

    - {op: release, lease: l}
    - {op: revoke}
    - {op: acquire, lock: $a, wait: 3600, want: rejected}
    - {op: acquire, lock: $a, wait: 3600, want: rejected}
    - {op: requests_after_401, at_most: 0}

- name: renewed certificate after a 401
  routes: *all
  certificate: valid
  client: {try_timeout: 3600, retry_timeout: 3600}
  steps:
    - {op: inspect, name: $a}
    - {op: fault, kind: hold, method: POST, times: 1}
    - {op: acquire, lock: $a, ttl: 3600, lease: l, background: true}
    - {op: fault_over}
    - {op: renew_certificate}
    - {op: reload_certificate}
    - {op: resume}
    - {op: await, lease: l}
    - {op: release, lease: l}
    - {op: requests_after_401, at_most: 0}

    - {op: reject_certificates}
    - {op: acquire, lock: $a, wait: 3600, want: rejected|unavailable|unknown, says: [client certificate]}

- name: expired certificate
  routes: *all
  certificate: expired
  client: {try_timeout: 3600, retry_timeout: 3600}
  steps:
    - {op: acquire, lock: $a, wait: -1, want: rejected|unavailable, says: [client certificate, expired]}

- name: certificate for servers only
  routes: [http1, http2-proxy]
  certificate: server_only
  client: {try_timeout: 3600, retry_timeout: 3600}
  steps:
    - {op: acquire, lock: $a, wait: -1, want: rejected|unavailable, says: [client certificate]}

- name: holder leaves a silent connection
  routes: *all
  servers: [healthy]
  timed: true
  steps:
    - {op: acquire, lock: $a, ttl: 9, wait: 60, lease: l}
    # A renewal thread opens its own connection. While it starts, the event loop may make the first renewal.
    - {op: responded, method: POST, path: /renew, status: 200}
    - {op: fault}
    - {op: responded, method: POST, path: /renew, status: 200}
    - {op: fault}
    - {op: kill_connections, count: 4, kind: silent}
    - {op: responded, method: POST, path: /renew, status: 200}
    - {op: check, lease: l}
    # The thread and the event loop may each try one of their connections.
    - {op: dead_requests, at_least: 1, at_most: 2}

# The lock is granted during the silent poll, and must not expire before the waiter has fetched it. The waiter gives
# up that poll after at most 5 seconds and a try timeout. The rest of the TTL is for a new connection, which is slow in
# a new JVM.
- name: waiter leaves a silent connection
  routes: *all
  servers: [healthy]
  timed: true
  steps:
    - {op: rival, name: $a}
    - {op: acquire, lock: $a, ttl: 15, wait: -1, lease: l, background: true}
    # A client may move a waiter to another connection after its first poll.
    - {op: responded, method: POST, status: 202}
    - {op: fault}
    - {op: responded, method: POST, status: 202}
    - {op: kill_connections, count: 0, kind: silent}
    - {op: dead_requests, at_least: 1}
    - {op: break, name: $a, now: true}
    - {op: await, lease: l}
    # The CLI also reads the lock while it waits, which may happen before it has noticed the silence.
    - {op: dead_posts, at_most: 1}
