# The rule for the error "unavailable" in docs/clients/writing-a-client.md. After kill_connections with no_leader, the proxy
# acts like a Kubernetes Service: old connections stay on a partitioned node, and new ones work.

- name: holder leaves an unready node
  idle: true
  timed: true
  steps:
    - {op: acquire, lock: $a, ttl: 9, wait: 60, lease: l}
    # A renewal thread opens its own connection. While it starts, the event loop may make the first renewal.
    - {op: responded, method: POST, path: /renew, status: 200}
    - {op: fault}
    - {op: responded, method: POST, path: /renew, status: 200}
    - {op: fault}
    - {op: kill_connections, count: 4, kind: no_leader}
    - {op: responded, method: POST, path: /renew, status: 200}
    - {op: check, lease: l}
    - {op: probes, at_least: 1}

- name: call leaves an unready node
  routes: [http2-proxy]
  client: &patient {try_timeout: 3600, retry_timeout: 3600}
  steps:
    - {op: kill_connections, count: 4, kind: no_leader}
    - {op: acquire, lock: $a, ttl: 3600}
    - {op: probes, at_least: 1}

# A client that gave up its only connection would get the lock on a new one, and stop retrying.
- name: failed probe closes nothing
  idle: true
  each: [no_leader, reset, page_200]
  client: *patient
  steps:
    - {op: kill_connections, count: 1, kind: no_leader}
    - {op: fault, kind: "{each}", path: /readyz}
    - {op: acquire, lock: $a, ttl: 3600, lease: l, background: true}
    - {op: probes, at_least: 1}
    - {op: dead_posts, at_least: 6}
    - {op: state, name: $a, want: {held: false}}
    - {op: revive_connections}
    - {op: await, lease: l}

- name: next probe waits five seconds
  idle: true
  client: *patient
  steps:
    - {op: kill_connections, count: 1, kind: no_leader}
    - {op: fault, kind: no_leader, path: /readyz, times: 1}
    - {op: acquire, lock: $a, ttl: 3600, lasts: 5}
    - {op: probes, at_least: 2}

- name: no probe with several addresses
  idle: true
  servers: [healthy, no_leader]
  client: *patient
  steps:
    - {op: fault, kind: no_leader, method: POST, times: 3}
    - {op: acquire, lock: $a, ttl: 3600}
    - {op: probes, at_most: 0}
    - {op: probes, server: 1, at_most: 0}

- name: silent probe delays neither a call nor the close
  client: *patient
  steps:
    - {op: kill_connections, count: 1, kind: no_leader}
    - {op: fault, kind: silent, path: /readyz}
    - {op: inspect, name: $a, lease: read, background: true}
    - {op: probes, at_least: 1}
    - {op: revive_connections}
    - {op: await, lease: read}
    - {op: close}

- name: close aborts a probe
  client: *patient
  steps:
    - {op: kill_connections, count: 1, kind: no_leader}
    - {op: fault, kind: silent, path: /readyz}
    - {op: inspect, name: $a, lease: read, background: true}
    - {op: probes, at_least: 1}
    - {op: revive_connections}
    - {op: await, lease: read}
    - {op: close}
    - {op: responded, method: GET, path: /readyz, status: 0} # the client has hung up
