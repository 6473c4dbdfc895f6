# A waiter is as persistent as a holder, and a mistake at first contact still fails quickly.
# A fault with "disconnect" is a restart of the server, during which a proxy responds in its place.

- name: wait survives a restart
  each: [page_302, page_401, page_403, page_404, page_521]
  steps:
    - {op: rival, name: $a}
    - {op: acquire, lock: $a, ttl: 3600, wait: -1, lease: l, background: true}
    - {op: responded, method: POST, status: 202}
    - {op: fault, kind: "{each}", method: POST, times: 3, disconnect: true}
    - {op: fault_over}
    - {op: break, name: $a, now: true}
    - {op: await, lease: l}

- name: campaign survives a restart
  steps:
    - {op: rival, name: $e}
    - {op: campaign, name: $e, lease: l, background: true}
    - {op: responded, method: POST, status: 202}
    - {op: fault, kind: page_404, method: POST, times: 3, disconnect: true}
    - {op: fault_over}
    - {op: break, name: $e, now: true}
    - {op: await, lease: l}

- name: wait for a task survives a restart
  each: [page_404, unauthorized]
  steps:
    - {op: claim, name: $t, key: "{key}"}
    - {op: once, name: $t, result: mine, lease: l, background: true}
    - {op: responded, method: POST, status: 200}
    - {op: fault, kind: "{each}", method: POST, times: 2, disconnect: true}
    - {op: fault_over}
    - {op: complete, name: $t, key: "{key}"}
    - {op: await, lease: l, want: {ran: null}}

- name: watch survives a restart
  each: [page_404, json_200, unauthorized]
  steps:
    - {op: watch, name: $a, lease: w, background: true}
    - {op: responded, method: GET, status: 200, stream: true}
    - {op: fault, kind: "{each}", times: 2, disconnect: true}
    - {op: responded, method: GET, status: 200, stream: true}
    - {op: rival, name: $a}
    - {op: await, lease: w}

# The outage is longer than the default retry timeout, and than the candidate's TTL.
- name: long outage
  servers: [healthy]
  steps:
    - {op: rival, name: $a}
    - {op: rival, name: $e}
    - {op: acquire, lock: $a, ttl: 3600, wait: -1, lease: waiter, background: true}
    - {op: campaign, name: $e, lease: candidate, background: true}
    - {op: responded, method: POST, path: $a, status: 202}
    - {op: responded, method: POST, path: $e, status: 202}
    - {op: fault, kind: page_502, disconnect: true}
    - {op: fault_over, after: 22}
    - {op: break, name: $a, now: true}
    - {op: break, name: $e, now: true}
    - {op: await, lease: waiter}
    - {op: await, lease: candidate}

- name: explicit retry timeout bounds a waiter
  client: {retry_timeout: 5}
  servers: [healthy]
  timed: true
  steps:
    - {op: rival, name: $a}
    - {op: acquire, lock: $a, ttl: 3600, wait: -1, lease: l, background: true}
    - {op: responded, method: POST, status: 202}
    - {op: fault, kind: page_404, disconnect: true}
    - {op: await, lease: l, want: unavailable|unknown}

# The server works throughout, but no long poll ends for longer than the retry timeout.
- name: interrupted polls are no outage
  client: {retry_timeout: 4}
  servers: [healthy]
  timed: true
  steps:
    - {op: rival, name: $a}
    - {op: claim, name: $t, key: "{key}"}
    - {op: acquire, lock: $a, ttl: 30, wait: -1, lease: waiter, background: true}
    - {op: once, name: $t, result: mine, lease: task, background: true}
    - {op: responded, method: POST, path: $a, status: 202}
    - {op: responded, method: POST, path: $t, status: 200}
    - {op: fault, kind: interrupt_polls, method: POST, disconnect: true}
    - {op: fault_over, after: 10}
    - {op: break, name: $a, now: true}
    - {op: complete, name: $t, key: "{key}"}
    - {op: await, lease: waiter}
    - {op: await, lease: task, want: {ran: null}}

# The third poll lasts as long as the retry timeout, and the link adds to that.
- name: time in the queue is not part of the retry timeout
  client: {retry_timeout: 4}
  servers: [healthy]
  timed: true
  steps:
    - {op: rival, name: $a}
    - {op: fault, kind: slow, method: POST}
    - {op: acquire, lock: $a, ttl: 30, wait: 600, lease: l, background: true}
    - {op: fault_over, after: 10}
    - {op: break, name: $a, now: true}
    - {op: await, lease: l}

- name: silent connection to the only address
  servers: [healthy]
  steps:
    - {op: rival, name: $a}
    - {op: acquire, lock: $a, ttl: 3600, wait: -1, lease: l, background: true}
    - {op: responded, method: POST, status: 202}
    - {op: fault, kind: silent, method: POST, times: 2}
    - {op: fault_over}
    - {op: break, name: $a, now: true}
    - {op: await, lease: l}

- name: later call is a release
  each: [page_404, unauthorized]
  steps:
    - {op: acquire, lock: $a, ttl: 3600, lease: l}
    - {op: fault, kind: "{each}", method: DELETE, times: 2}
    - {op: release, lease: l}
    - {op: state, name: $a, want: {held: false}}

- name: later call is a task completion
  each: [page_404, unauthorized]
  steps:
    - {op: fault, kind: "{each}", path: /complete, times: 2}
    - {op: once, name: $t, result: kept, want: {ran: true}}
    - {op: task_state, name: $t, want: {status: done}}

- name: later call is a new acquire
  client: {try_timeout: 3600, retry_timeout: 3600}
  steps:
    - {op: inspect, name: $a}
    - {op: fault, kind: page_404, times: 2}
    - {op: acquire, lock: $a, wait: 60}
    - {op: fault, kind: unauthorized, method: POST}
    - {op: acquire, lock: $b, wait: 3600, want: rejected}

- name: first contact with another service
  each: [page_401, page_404]
  client: {try_timeout: 3600, retry_timeout: 3600}
  steps:
    - {op: fault, kind: "{each}"}
    - {op: acquire, lock: $a, wait: -1, want: rejected, says: ["40"]}
    - {op: campaign, name: $e, lease: l, want: rejected}
    - {op: watch, name: $a, want: rejected}

- name: first contact fails over from another service
  servers: [page_404, healthy]
  timed: true
  steps:
    - {op: acquire, lock: $a, within: 0}

- name: first contact with a wrong credential
  env: ["DOUBLEDUTCH_API_KEY=wrong-{api_key}"]
  client: {try_timeout: 3600, retry_timeout: 3600}
  steps:
    - {op: acquire, lock: $a, wait: -1, want: rejected}
    - {op: campaign, name: $e, lease: l, want: rejected}
    - {op: watch, name: $a, want: rejected}

- name: wait survives a rotation
  env: ["DOUBLEDUTCH_API_KEY_FILE={secret_file}"]
  steps:
    - {op: rival, name: $a}
    - {op: acquire, lock: $a, ttl: 3600, wait: -1, lease: l, background: true}
    - {op: responded, method: POST, status: 202}
    - {op: rotate}
    - {op: responded, method: POST, status: 401}
    - {op: store_secret}
    - {op: break, name: $a, now: true}
    - {op: await, lease: l}

- name: revocation ends a wait after one TTL
  env: ["DOUBLEDUTCH_API_KEY_FILE={secret_file}"]
  timed: true
  client: {try_timeout: 3600, retry_timeout: 3600}
  steps:
    - {op: rival, name: $a}
    - {op: acquire, lock: $a, ttl: 2, wait: -1, lease: l, background: true}
    - {op: responded, method: POST, status: 202}
    - {op: revoke}
    - {op: await, lease: l, want: rejected}

- name: wait that ends with an auth error releases its lock key
  timed: true
  steps:
    - {op: rival, name: $a}
    - {op: acquire, lock: $a, ttl: 3, wait: -1, lease: l, background: true}
    - {op: responded, method: POST, status: 202}
    - {op: fault, kind: unauthorized, method: POST}
    - {op: await, lease: l, want: rejected}
    - {op: responded, method: DELETE, status: 200}
