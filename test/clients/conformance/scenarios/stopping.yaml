# A force-released lease passes on as soon as its work has ended, and never before: see docs/contribute/client-rules.md. Every
# lease lasts an hour, so only a release can free its lock. The first renewal, within 10 seconds, finds the loss.

- name: lock passes on with its release
  supervised: true
  idle: true
  timed: true
  steps:
    - {op: acquire, lock: $a, ttl: 3600, lease: l}
    - {op: break, name: $a}
    - {op: await_loss, lease: l}
    - {op: rival, name: $a, wait: 2, want: held}
    - {op: inspect, name: $a, want: {held: true, stopping: [{by: ops, reason: test}]}}
    - {op: release, lease: l, want: lost}
    - {op: state, name: $a, want: {held: false}}

- name: leadership passes on with its resignation
  idle: true
  timed: true
  steps:
    - {op: campaign, name: $e, ttl: 3600, max_hold: 3600, lease: l}
    - {op: break, name: $e}
    - {op: await_loss, lease: l}
    - {op: release, lease: l, want: lost}
    - {op: state, name: $e, want: {held: false}}

- name: release that reveals the loss frees the lock
  forms: [lock, names, any]
  steps:
    - {op: acquire, lock: $a, ttl: 3600, lease: l}
    - {op: break, name: $a}
    - {op: release, lease: l, want: lost}
    - {op: state, name: $a, want: {held: false}}

- name: release is retried in an outage
  idle: true
  timed: true
  steps:
    - {op: acquire, lock: $a, ttl: 3600, lease: l}
    - {op: break, name: $a}
    - {op: await_loss, lease: l}
    - {op: fault, kind: page_502, method: DELETE}
    - {op: release, lease: l, background: true}
    - {op: sent, method: DELETE, at_least: 4}
    - {op: fault}
    - {op: await, lease: l, want: lost}
    - {op: state, name: $a, want: {held: false}}

- name: lock in a session passes on with its release
  idle: true
  timed: true
  steps:
    - {op: open_session, session: s, ttl: 3600}
    - {op: acquire, session: s, lock: $kept, lease: kept}
    - {op: acquire, session: s, lock: $a, lease: l}
    - {op: break, name: $a}
    - {op: await_loss, lease: l}
    - {op: rival, name: $a, wait: 2, want: held}
    - {op: release, lease: l, want: lost}
    - {op: state, name: $a, want: {held: false}}
    - {op: check, lease: kept}
    - {op: end_session, session: s}

- name: ended session passes its locks on with their releases, or its own
  env: ["DOUBLEDUTCH_API_KEY_FILE={secret_file}"]
  idle: true
  timed: true
  steps:
    - {op: open_session, session: s, ttl: 3600}
    - {op: acquire, session: s, lock: $a, lease: a}
    - {op: acquire, session: s, lock: $b, lease: b}
    - {op: end_sessions}
    - {op: await_loss, lease: a}
    - {op: rival, name: $a, wait: 2, want: held}
    - {op: release, lease: a, want: lost}
    - {op: state, name: $a, want: {held: false}}
    - {op: state, name: $b, want: {held: true}}
    - {op: end_session, session: s, want: lost}
    - {op: state, name: $b, want: {held: false}}

# It has a process of its own, because asyncio would wait for the threads of other scenarios.
- name: claim ends with the report of its loss
  env: ["DOUBLEDUTCH_API_KEY={api_key}"]
  idle: true
  timed: true
  steps:
    - {op: once, name: $t, ttl: 3600, hang: true, lease: l, background: true}
    - {op: task_state, name: $t, want: {status: running, reserved: null}}
    - {op: forget, name: $t}
    - {op: await, lease: l, want: lost}
    - {op: claim, name: $t, key: "{key}", want: {status: claimed}}

- name: claim stays until a function that ignores its loss has returned
  idle: true
  timed: true
  steps:
    - {op: once, name: $t, ttl: 3600, linger: 14, lease: l, background: true}
    - {op: task_state, name: $t, want: {status: running, reserved: null}}
    - {op: forget, name: $t}
    - {op: responded, method: POST, path: /renew, status: 409}
    - {op: pause, after: 1}
    - {op: task_state, name: $t, want: {status: running}}
    - {op: await, lease: l, want: lost}
    - {op: claim, name: $t, key: "{key}", want: {status: claimed}}

- name: claim stays after end-sessions until a return that is no success
  env: ["DOUBLEDUTCH_API_KEY_FILE={secret_file}"]
  idle: true
  timed: true
  steps:
    - {op: once, name: $t, ttl: 3600, linger: 14, lease: l, background: true}
    - {op: task_state, name: $t, want: {status: running, reserved: null}}
    - {op: end_sessions}
    - {op: responded, method: POST, path: /renew, status: 409}
    - {op: await, lease: l, want: lost}
    - {op: claim, name: $t, key: "{key}", wait: 10, want: {status: claimed, attempt: 2}}

- name: completion that reveals the loss ends the claim
  env: ["DOUBLEDUTCH_API_KEY_FILE={secret_file}"]
  steps:
    - {op: fault, kind: hold, path: /complete, times: 1}
    - {op: once, name: $t, ttl: 3600, lease: l, background: true}
    - {op: fault_over}
    - {op: end_sessions}
    - {op: resume}
    - {op: await, lease: l, want: lost}
    - {op: claim, name: $t, key: "{key}", wait: 10, want: {status: claimed, attempt: 2}}

# The client either fails, or acquires again with a new lock key. Its first grant must not block other clients.
- name: grant that is force-released before it arrives is released
  idle: true
  timed: true
  steps:
    - {op: fault, kind: lose_response, delay: 2, method: POST, times: 1}
    - {op: acquire, lock: $a, ttl: 3600, wait: -1, lease: l, background: true}
    - {op: state, name: $a, want: {held: true}}
    - {op: break, name: $a}
    - {op: await, lease: l, want: ok|lost}
    - {op: responded, method: DELETE, status: 409}

- name: watch sees the stop before the end
  steps:
    - {op: rival, name: $a}
    - {op: watch, name: $a, lease: w, background: true}
    - {op: responded, method: GET, status: 200, stream: true}
    - {op: break, name: $a}
    - {op: break, name: $a, now: true}
    - {op: rival, name: $a}
    - {op: await, lease: w, want: {kinds: [stopping, revoked, granted]}}
