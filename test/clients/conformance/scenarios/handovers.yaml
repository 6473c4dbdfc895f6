# A failed handover keeps the lease only if no attempt can have had an effect. The leases of an hour have no
# renewal that could reveal a loss in time.

# During a handover, a renewal that finds the lease gone means no loss. A client that kept this exception after
# a failed handover would retry the renewal until its deadline, so these scenarios count the rejected renewals.
- name: force-release after a rejected handover
  idle: true
  timed: true
  steps:
    - {op: acquire, lock: $a, ttl: 12, lease: l}
    - {op: hand_over, lease: l, to: nobody, want: rejected}
    - {op: check, lease: l}
    - {op: break, name: $a}
    - {op: await_loss, lease: l}
    - {op: responded, method: POST, path: /renew, status: 409, at_most: 1}

# The server asks for a pause that outlasts the retry timeout. A retry that the timeout cuts off would have an unknown
# outcome, and rightly cost the lease.
- name: force-release after an undelivered handover
  idle: true
  client: {retry_timeout: 4}
  timed: true
  steps:
    - {op: acquire, lock: $a, ttl: 12, lease: l}
    - {op: fault, kind: retry_later, path: /handover}
    - {op: hand_over, lease: l, to: nobody, want: unavailable|unknown}
    - {op: check, lease: l}
    - {op: break, name: $a}
    - {op: await_loss, lease: l}
    - {op: responded, method: POST, path: /renew, status: 409, at_most: 1}

- name: retried handover succeeds unless it finds a force-release
  steps:
    - {op: acquire, lock: $a, ttl: 3600, lease: l}
    - {op: acquire, lock: $a, ttl: 3600, wait: -1, owner: successor, lease: next, background: true}
    - {op: state, name: $a, want: {queue_length: 1}}
    - {op: fault, kind: lose_response, path: /handover, times: 1}
    - {op: hand_over, lease: l, to: successor}
    - {op: await, lease: next}
    - {op: break, name: $a}
    - {op: fault, kind: reset, path: /handover, times: 1}
    - {op: hand_over, lease: next, to: nobody, want: lost|rejected}

- name: lease is lost if the handover succeeds without a response
  idle: true
  client: {retry_timeout: 1}
  timed: true
  steps:
    - {op: acquire, lock: $a, ttl: 3600, lease: l}
    - {op: acquire, lock: $a, ttl: 3600, wait: -1, owner: successor, lease: next, background: true}
    - {op: state, name: $a, want: {queue_length: 1}}
    - {op: fault, kind: lose_response, path: /handover}
    - {op: hand_over, lease: l, to: successor, want: unknown}
    - {op: check, lease: l, want: lost}
    - {op: await_loss, lease: l}
    - {op: await, lease: next}

- name: lease is lost after an unknown outcome, and can still be released
  idle: true
  client: {retry_timeout: 1}
  timed: true
  steps:
    - {op: acquire, lock: $a, ttl: 3600, lease: l}
    - {op: fault, kind: reset, path: /handover}
    - {op: hand_over, lease: l, to: nobody, want: unknown}
    - {op: check, lease: l, want: lost}
    - {op: state, name: $a, want: {held: true}}
    - {op: release, lease: l, want: lost}
    - {op: state, name: $a, want: {held: false}}

- name: lease is lost if a rejection follows an unanswered attempt
  idle: true
  timed: true
  client: {try_timeout: 2}
  steps:
    - {op: acquire, lock: $a, ttl: 3600, lease: l}
    - {op: fault, kind: strand, path: /handover, times: 1}
    - {op: hand_over, lease: l, to: successor, want: rejected}
    - {op: check, lease: l, want: lost}
    - {op: acquire, lock: $a, ttl: 3600, wait: -1, owner: successor, lease: next, background: true}
    - {op: state, name: $a, want: {queue_length: 1}}
    - {op: deliver, want: {status: 200}}
    - {op: await, lease: next}

# Go and TypeScript return the late rejection. Python and Java have closed that attempt.
- name: lease is lost if a rejection arrives after its retry was sent
  idle: true
  timed: true
  client: {try_timeout: 2, retry_timeout: 6}
  steps:
    - {op: acquire, lock: $a, ttl: 3600, lease: l}
    - {op: fault, kind: slow_response, path: /handover, delay: 3.5}
    - {op: hand_over, lease: l, to: nobody, want: rejected|unknown}
    - {op: check, lease: l, want: lost}

- name: lease is lost if the handover finds it gone
  steps:
    - {op: acquire, lock: $a, ttl: 3600, lease: l}
    - {op: break, name: $a}
    - {op: fault, kind: silent, path: /renew}
    - {op: hand_over, lease: l, to: nobody, want: lost|rejected}
    - {op: check, lease: l, want: lost}
