# A cluster that is slow, or has a silent node, is not in an outage. Responses take seconds here, so these
# scenarios are in the full run.

# A cron job reads its task before it claims it, and the two responses do not fit into one try timeout. The
# run has no second attempt, and the next run is a day away.
- name: cron job runs although responses are slow
  idle: true
  timed: true
  servers: [healthy, healthy, healthy]
  steps:
    - {op: fault, server: 0, kind: slow_response, delay: 1.8}
    - {op: fault, server: 1, kind: slow_response, delay: 1.8}
    - {op: fault, server: 2, kind: slow_response, delay: 1.8}
    - {op: schedule, name: $t, cron: "{due cron}", ttl: 3600, max_attempts: 1}
    - {op: starts, at_least: 1}

# A try would give up when its try timeout has passed, although the server has counted the attempt.
- name: claim of a job outlasts the try timeout
  idle: true
  timed: true
  client: {try_timeout: 2}
  steps:
    - {op: fault, kind: hold_response, method: POST, path: $t, times: 3}
    - {op: schedule, name: $t, cron: "{due cron}", ttl: 3600, max_attempts: 1}
    - {op: starts, at_least: 1}

# The refusal arrives after the client has sent another copy, which may find a successor.
- name: handover with a late refusal has an unknown outcome
  idle: true
  timed: true
  client: {try_timeout: 2, retry_timeout: 6}
  steps:
    - {op: acquire, lock: $a, ttl: 3600, lease: l}
    - {op: fault, kind: slow_response, path: /handover, delay: 3.5}
    - {op: hand_over, lease: l, to: nobody, want: unknown}
    - {op: check, lease: l}

- name: handover with a timely refusal of its retry is rejected
  idle: true
  timed: true
  client: {try_timeout: 2}
  steps:
    - {op: acquire, lock: $a, ttl: 3600, lease: l}
    - {op: fault, kind: silent, path: /handover, times: 1}
    - {op: hand_over, lease: l, to: nobody, want: rejected}
    - {op: check, lease: l}
