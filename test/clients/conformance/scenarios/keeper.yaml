# The keeper's rules in docs/contribute/client-rules.md. A lease that is valid after a fault of one TTL has
# been renewed during it. With two servers, the second has no leader at first, so that the client starts on the first.

# The claim is lost at once, but stays in the keeper, where its short patience must not cut off the other lease.
- name: lost claim costs no healthy lease
  idle: true
  timed: true
  steps:
    - {op: acquire, lock: $a, ttl: 9, wait: 60, lease: healthy}
    - {op: once, name: $t, ttl: 1, linger: 14, lease: claim, background: true}
    - {op: task_state, name: $t, want: {status: running}}
    - {op: fault, kind: slow_response, path: /v1/renew, delay: 1.5}
    - {op: fault_over, after: 11}
    - {op: check, lease: healthy}
    - {op: await, lease: claim, want: ok|lost}

# A slow machine may lose the short lease. The event loop of a client with two keepers may renew the long one too.
- name: short lease does not hurry a long one
  expires: true
  idle: true
  steps:
    - {op: acquire, lock: $long, ttl: 3600, lease: long}
    - {op: acquire, lock: $short, ttl: 0.1, want: ok|unavailable|unknown|lost}
    - {op: responded, method: POST, path: $long/renew, status: 200}
    - {op: pause, after: 2}
    - {op: responded, method: POST, path: $long/renew, status: 200, at_most: 2}
    - {op: check, lease: long}

# Together, the names are far more than a request body may have.
- name: many long names
  idle: true
  timed: true
  steps:
    - {repeat: 500, op: acquire, lock: "$a{n}{x*400}", ttl: 12, wait: 60, lease: "l{n}"}
    - {op: pause, after: 12}
    - {repeat: 500, op: check, lease: "l{n}"}

- name: forbidden lease costs no other
  env: ["DOUBLEDUTCH_API_KEY_FILE={secret_file}"]
  expires: true
  idle: true
  timed: true
  steps:
    - {op: acquire, lock: $forbidden, ttl: 9, wait: 60, lease: forbidden}
    - {op: acquire, lock: $allowed, ttl: 9, wait: 60, lease: allowed}
    - {op: restrict, name: $allowed}
    - {op: responded, method: POST, path: $forbidden/renew, status: 403}
    - {op: check, lease: forbidden}
    - {op: await_loss, lease: forbidden}
    - {op: pause, after: 1}
    - {op: check, lease: allowed}

# The server gets none of these renewals.
- name: wrong number of results renews nothing
  each: [missing_result, extra_result]
  expires: true
  idle: true
  timed: true
  steps:
    - {op: fault, kind: "{each}", path: /v1/renew}
    - {op: acquire, lock: $a, ttl: 6, wait: 60, lease: a}
    - {op: acquire, lock: $b, ttl: 6, wait: 60, lease: b}
    - {op: state, name: $b, want: {held: false}}
    - {op: check, lease: a, want: lost}
    - {op: check, lease: b, want: lost}

- name: one address lacks the route
  servers: [healthy, no_leader]
  idle: true
  timed: true
  steps:
    - {op: acquire, lock: $a, ttl: 9, wait: 60, lease: l}
    - {op: fault, server: 1}
    - {op: fault, kind: no_route, path: /v1/renew}
    - {op: fault_over, after: 9}
    - {op: check, lease: l}

- name: every address lacks the route
  client: {record_log: true}
  expires: true
  idle: true
  timed: true
  steps:
    - {op: fault, kind: no_route, path: /v1/renew}
    - {op: acquire, lock: $a, ttl: 12, wait: 60, lease: l}
    - {op: warnings, name: "{address}", at_least: 1, says: [/v1/renew]}
    - {op: sent, method: POST, path: /v1/renew, at_least: 4}
    - {op: warnings, name: "{address}", at_most: 1}
    - {op: check, lease: l}
    - {op: state, name: $a, want: {held: false}}
    - {op: check, lease: l, want: lost}

# See surge.yaml for the fault. Requests that overlap need a second connection, which never responds.
- name: different TTLs share one connection
  idle: true
  timed: true
  steps:
    - {op: acquire, lock: $a, ttl: 9, wait: 60, lease: a}
    - {op: responded, method: POST, path: /renew, status: 200}
    - {op: fault}
    - {op: responded, method: POST, path: /renew, status: 200}
    - {op: acquire, lock: $b, ttl: 11, wait: 60, lease: b}
    - {op: acquire, lock: $c, ttl: 13, wait: 60, lease: c}
    - {op: fault, kind: surge, delay: 0.5}
    - {op: fault_over, after: 16}
    - {op: check, lease: a}
    - {op: check, lease: b}
    - {op: check, lease: c}

- name: released lease is in no later request
  idle: true
  timed: true
  steps:
    - {op: acquire, lock: $a, ttl: 9, wait: 60, lease: a}
    - {op: acquire, lock: $b, ttl: 9, wait: 60, lease: b}
    - {op: fault, kind: no_leader, path: /v1/renew}
    - {op: responded, method: POST, path: $a/renew, status: 503}
    - {op: release, lease: a}
    - {op: pause, after: 0.5} # until a request in flight has arrived
    - {op: fault}
    - {op: responded, method: POST, path: $b/renew, status: 200}
    - {op: responded, method: POST, path: $a/renew, status: 404, at_most: 0}

# The request is sent after about 3 s, and the check comes after the grant's own 9 s.
- name: late response to the first request counts
  client: {try_timeout: 1}
  idle: true
  timed: true
  steps:
    - {op: acquire, lock: $a, ttl: 9, wait: 60, lease: l}
    - {op: fault, kind: slow_response, delay: 3.5, path: /v1/renew, times: 1, then: silent}
    - {op: responded, method: POST, path: /renew, status: 200}
    - {op: pause, after: 3}
    - {op: check, lease: l}

# Another holder of the lock key shortens the TTL just before the first renewal arrives, after about 7 s. A
# client that ignored the new TTL would send the next one too late, and trust the lease for 21 s.
- name: shortened TTL is adopted
  expires: true
  idle: true
  timed: true
  steps:
    - {op: fault, kind: hold, path: /v1/renew, times: 1}
    - {op: acquire, lock: $a, key: "{key}", ttl: 21, lease: l}
    - {op: fault_over}
    - {op: change_ttl, name: $a, key: "{key}", ttl: 4}
    - {op: resume}
    - {op: pause, after: 4.5}
    - {op: rival, name: $a, want: held}
    - {op: check, lease: l}
    - {op: fault, kind: silent, path: /v1/renew}
    - {op: rival, name: $a, wait: 30}
    - {op: check, lease: l, want: lost}

# Another holder of the lock key raises the TTL, and puts it back after the first renewal. A client that
# adopted the longer TTL would send the next renewal after 20 minutes.
- name: raised TTL is not adopted
  idle: true
  timed: true
  steps:
    - {op: acquire, lock: $a, key: "{key}", ttl: 4, lease: l}
    - {op: change_ttl, name: $a, key: "{key}", ttl: 3600}
    - {op: pause, after: 2.5}
    - {op: change_ttl, name: $a, key: "{key}", ttl: 4}
    - {op: pause, after: 4.5}
    - {op: check, lease: l}
    - {op: rival, name: $a, want: held}

# The first holder puts the TTL back before the second has renewed the lease.
- name: take-over counts the requested TTL
  idle: true
  timed: true
  steps:
    - {op: acquire, lock: $a, key: "{key}", ttl: 3600, lease: first}
    - {op: acquire, lock: $a, key: "{key}", ttl: 4, lease: second}
    - {op: change_ttl, name: $a, key: "{key}", ttl: 4}
    - {op: pause, after: 4.5}
    - {op: check, lease: second}
    - {op: rival, name: $a, want: held}

# Both leases have the same fencing token, which the session's listing therefore still has.
- name: reentrant lease hides no force-release
  idle: true
  timed: true
  steps:
    - {op: open_session, session: s, ttl: 6}
    - {op: acquire, session: s, names: [$a, $b], lease: both}
    - {op: acquire, session: s, lock: $a, lease: inner}
    - {op: break, name: $b, now: true}
    - {op: await_loss, lease: both}
    - {op: end_session, session: s}
