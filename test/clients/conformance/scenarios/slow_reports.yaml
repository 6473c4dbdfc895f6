# The report of a task in an outage that outlasts the default retry timeout of 15 seconds. These scenarios are
# in the full run. They name their server, so that the client has its default timeouts.

- name: success is retried after the claim is lost
  idle: true
  timed: true
  servers: [healthy]
  steps:
    - {op: fault, kind: lose_response, path: /complete, times: 1, then: no_leader}
    - {op: once, name: $t, ttl: 6, lease: l, background: true}
    - {op: responded, method: POST, path: /complete, status: 503}
    - {op: fault_over, after: 20}
    - {op: await, lease: l, want: {ran: true}}

- name: success is retried only for an explicit retry timeout
  idle: true
  servers: [healthy]
  client: {retry_timeout: 2}
  steps:
    - {op: fault, kind: no_leader, path: /complete}
    - {op: once, name: $t, ttl: 3600, want: unavailable|unknown}

# Attempts of 3, 6 and 11 s would use up the retry timeout, although the last starts before the silence ends.
- name: success outlasts a silence of half the retry timeout
  idle: true
  timed: true
  servers: [healthy]
  client: {retry_timeout: 20}
  steps:
    - {op: fault, kind: silent, path: /complete}
    - {op: once, name: $t, ttl: 3600, lease: l, background: true}
    - {op: sent, method: POST, path: /complete, at_least: 1}
    - {op: fault_over, after: 11}
    - {op: await, lease: l, want: {ran: true}}
    - {op: task_state, name: $t, want: {status: done}}

- name: failure outlasts a silence of half the retry timeout
  idle: true
  timed: true
  servers: [healthy]
  client: {retry_timeout: 20}
  steps:
    - {op: fault, kind: silent, path: /fail}
    - {op: once, name: $t, ttl: 3600, fail: broken, lease: l, background: true}
    - {op: sent, method: POST, path: /fail, at_least: 1}
    - {op: fault_over, after: 11}
    - {op: await, lease: l, want: {failed: true}}
    - {op: task_state, name: $t, want: {status: open, attempt: 1}}

- name: failure is retried only for the usual time
  idle: true
  timed: true
  servers: [healthy]
  steps:
    - {op: fault, kind: no_leader, path: /fail}
    - {op: once, name: $t, ttl: 6, fail: broken, want: {failed: true}}

- name: stopping a job ends the retries of its success
  idle: true
  timed: true
  servers: [healthy]
  steps:
    - {op: fault, kind: no_leader, path: /complete}
    - {op: schedule, name: $t, every: 7776000, ttl: 6}
    - {op: responded, method: POST, path: /complete, status: 503}
    - {op: stop}

- name: stopping a job during its work ends the retries of its success
  idle: true
  timed: true
  servers: [healthy]
  steps:
    - {op: work, hold: true}
    - {op: fault, kind: no_leader, path: /complete}
    - {op: schedule, name: $t, every: 7776000, ttl: 6}
    - {op: starts, at_least: 1}
    - {op: stop, background: true}
    - {op: pause, after: 0.5}
    - {op: work, hold: false}
    - {op: await_stop}
    - {op: responded, method: POST, path: /complete, status: 503}
