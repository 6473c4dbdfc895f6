# The maximum holding time: the lease is lost and no longer renewed, but it is not released.

- name: lease is renewed until the limit, and then expires
  expires: true
  timed: true
  steps:
    - {op: acquire, lock: $a, ttl: 6, max_hold: 12, lease: l}
    - {op: pause, after: 7}
    - {op: state, name: $a, want: {held: true}}
    - {op: await_loss, lease: l}
    - {op: check, lease: l, want: lost, says: [maximum holding time]}
    - {op: rival, name: $a, wait: 20}

- name: lease is not released at the limit
  forms: [lock, names, any]
  steps:
    - {op: acquire, lock: $a, ttl: 3600, max_hold: 1.25, lease: l}
    - {op: await_loss, lease: l}
    - {op: check, lease: l, want: lost, says: [maximum holding time, "1.25"]}
    - {op: rival, name: $a, wait: 1, want: held}
    - {op: release, lease: l, want: lost, says: [maximum holding time]}
    - {op: state, name: $a, want: {held: false}}

- name: release after the limit keeps retrying
  client: {retry_timeout: 6}
  timed: true
  steps:
    - {op: acquire, lock: $a, ttl: 3600, max_hold: 1, lease: l}
    - {op: await_loss, lease: l}
    - {op: fault, kind: no_leader}
    - {op: release, lease: l, want: lost, lasts: 3}

- name: end of a session after the limit keeps retrying
  client: {retry_timeout: 6}
  timed: true
  steps:
    - {op: open_session, session: s, ttl: 3600, max_hold: 1}
    - {op: fault_over, after: 1}
    - {op: fault, kind: no_leader}
    - {op: end_session, session: s, want: lost, lasts: 3}

- name: time in the queue does not count
  timed: true
  steps:
    - {op: rival, name: $a}
    - {op: acquire, lock: $a, ttl: 3600, wait: -1, max_hold: 8, lease: l, background: true}
    - {op: rival, name: $a, wait: 9, want: held}
    - {op: break, name: $a, now: true}
    - {op: await, lease: l}
    - {op: check, lease: l}

- name: session loses its locks and its waits together
  timed: true
  steps:
    - {op: rival, name: $b}
    - {op: open_session, session: s, ttl: 3600, max_hold: 8}
    - {op: acquire, lock: $a, session: s, lease: l}
    - {op: acquire, lock: $b, session: s, wait: -1, want: lost, says: [maximum holding time]}
    - {op: check, lease: l, want: lost, says: [maximum holding time]}
    - {op: responded, method: DELETE, status: 200}
    - {op: state, name: $b, want: {queue_length: 0}}
    - {op: rival, name: $a, want: held}

- name: grant that arrives after the limit of its session is released
  forms: [lock, names, any]
  steps:
    - {op: open_session, session: s, ttl: 3600, max_hold: 3}
    - {op: fault, kind: hold, method: POST, times: 1}
    - {op: acquire, lock: $a, session: s, wait: -1, lease: l, background: true}
    - {op: fault_over, want: ok|lost} # a slow machine reaches the limit before it sends the request
    - {op: fault_over, after: 3, want: ok|lost}
    - {op: resume}
    - {op: await, lease: l, want: lost, says: [maximum holding time]}
    - {op: state, name: $a, want: {held: false}}

- name: late reentrant grant does not release the lock of its session
  timed: true
  steps:
    - {op: open_session, session: s, ttl: 3600, max_hold: 10}
    - {op: acquire, lock: $a, session: s}
    - {op: fault_over, after: 7} # so that no retry of the next request is granted in time
    - {op: fault, kind: hold, method: POST, path: $a, times: 1}
    - {op: acquire, lock: $a, session: s, wait: -1, lease: l, background: true}
    - {op: fault_over, want: ok|lost}
    - {op: fault_over, after: 3, want: ok|lost}
    - {op: resume}
    - {op: await, lease: l, want: lost}
    - {op: rival, name: $a, wait: 2, want: held}

- name: grant that arrives while its session is being ended is not returned
  steps:
    - {op: rival, name: $a}
    - {op: open_session, session: s}
    - {op: acquire, lock: $a, session: s, wait: -1, lease: l, background: true}
    - {op: state, name: $a, want: {queue_length: 1}}
    - {op: fault, kind: hold, method: DELETE, times: 1}
    - {op: end_session, session: s, background: true}
    - {op: fault_over, want: ok|lost|other}
    - {op: break, name: $a, now: true}
    - {op: await, lease: l, want: lost|other, says: [was released]}
    - {op: resume}
    - {op: await, want: ok|unknown}

- name: lock in a session has no limit of its own
  steps:
    - {op: open_session, session: s}
    - {op: acquire, lock: $a, session: s, max_hold: 5, want: rejected, says: [session]}

- name: term of a leader ends
  expires: true
  timed: true
  steps:
    - {op: campaign, name: $a, ttl: 4, max_hold: 1, lease: l}
    - {op: rival, name: $a, wait: 20}
    - {op: check, lease: l, want: lost, says: [maximum holding time]}

- name: claim of a hung task is lost
  steps:
    - {op: once, name: $t, ttl: 3600, max_hold: 1, hang: true, result: a, want: lost, says: [maximum holding time]}

- name: failure of a hung task is reported
  timed: true
  steps:
    - {op: once, name: $t, ttl: 3600, max_hold: 1, hang: true, result: a, want: lost, says: [maximum holding time]}
    - {op: responded, method: POST, path: /fail, status: 200}

- name: negative limit is rejected
  steps:
    - {op: acquire, lock: $a, ttl: 3600, max_hold: -1, want: rejected}
    - {op: state, name: $a, want: {held: false}}
