# A job, or a task that does not wait, reserves its claim and then starts it with a renewal. A claim whose response
# comes too late then uses no attempt.

- name: task that does not wait is reserved until it starts
  steps:
    - {op: fault, kind: hold, path: /renew, times: 1}
    - {op: once, name: $t, ttl: 3600, wait: 0, max_attempts: 1, lease: l, background: true}
    - {op: fault_over}
    - {op: task_state, name: $t, want: {status: running, reserved: true}}
    - {op: resume}
    - {op: await, lease: l, want: {ran: true}}
    - {op: task_state, name: $t, want: {status: done, attempt: 1, reserved: null}}

- name: task that waits is not reserved
  steps:
    - {op: fault, kind: hold_response, method: POST, path: /tasks/$t, times: 1}
    - {op: once, name: $t, ttl: 3600, lease: l, background: true}
    - {op: task_state, name: $t, want: {status: running, reserved: null}}
    - {op: resume}
    - {op: await, lease: l, want: {ran: true}}

- name: claim that has ended before its start is made again
  steps:
    - {op: fault, kind: hold, path: /renew, times: 1}
    - {op: once, name: $t, ttl: 3600, wait: 0, max_attempts: 1, lease: l, background: true}
    - {op: fault_over}
    - {op: forget, name: $t}
    - {op: resume}
    - {op: await, lease: l, want: {ran: true}}
    - {op: claims, name: $t, at_least: 2, at_most: 2}

# The fault stays, because the client's last start may still be on its way when the call returns, and would use the
# only attempt. The second call waits, so it needs no start.
- name: function is not called without a start
  idle: true
  timed: true
  steps:
    - {op: fault, kind: no_leader, path: /renew}
    - {op: once, name: $t, ttl: 4, wait: 0, max_attempts: 1, want: unavailable|unknown|lost}
    - {op: sent, method: POST, path: /complete, at_most: 0}
    - {op: once, name: $t, ttl: 3600, max_attempts: 1, want: {ran: true}}

# The server has granted the claim, but only the client knows that no work has started. Unless it says so, the task stays
# blocked for an hour, and then needs an operator.
- name: at-most-once claim without any response leaves its task open
  idle: true
  timed: true
  servers: [healthy]
  client: {retry_timeout: 2}
  steps:
    - {op: fault, kind: lose_response, method: POST, path: /tasks/$t}
    - {op: once, name: $t, ttl: 3600, at_most_once: true, want: unavailable|unknown}
    - {op: responded, method: POST, path: /fail, status: 200}
    - {op: sent, method: POST, path: /complete, at_most: 0}
    - {op: claim, name: $t, key: "{key}", at_most_once: true, want: {status: claimed}}

- name: at-most-once reservation without any response leaves its task open
  idle: true
  timed: true
  servers: [healthy]
  client: {retry_timeout: 2}
  steps:
    - {op: fault, kind: lose_response, method: POST, path: /tasks/$t}
    - {op: once, name: $t, ttl: 3600, wait: 0, at_most_once: true, want: unavailable|unknown}
    - {op: responded, method: POST, path: /fail, status: 200}
    - {op: sent, method: POST, path: /complete, at_most: 0}
    - {op: claim, name: $t, key: "{key}", at_most_once: true, want: {status: claimed}}

- name: late claim costs a job no attempt
  idle: true
  timed: true
  steps:
    - {op: fault, kind: hold_response, method: POST, path: /tasks/$t, times: 1}
    - {op: schedule, name: $t, every: 7776000, ttl: 4, max_attempts: 1, retry_delay: 0.1}
    - {op: task_state, name: $t, want: {status: running}}
    - {op: pause, after: 5}
    - {op: resume}
    - {op: starts, at_least: 1}
    - {op: task_state, name: $t, want: {status: done, attempt: 1}}

- name: stopping during the claim costs a job no attempt
  idle: true
  timed: true
  steps:
    - {op: fault, kind: hold_response, method: POST, path: /tasks/$t, times: 1}
    - {op: schedule, name: $t, every: 7776000, ttl: 3600, max_attempts: 1, retry_delay: 0.1}
    - {op: task_state, name: $t, want: {status: running}}
    - {op: stop, background: true}
    - {op: pause, after: 0.3}
    - {op: resume}
    - {op: await_stop}
    - {op: schedule, name: $t, every: 7776000, ttl: 3600, max_attempts: 1, retry_delay: 0.1, replica: b}
    - {op: task_state, name: $t, want: {status: done, attempt: 1}}
    - {op: starts, at_least: 1, at_most: 1}

# The server has counted the attempt by then, and the run has no other.
- name: stopping does not cancel the start
  timed: true
  steps:
    - {op: fault, kind: hold_response, path: /renew, times: 1}
    - {op: schedule, name: $t, every: 7776000, ttl: 3600, max_attempts: 1}
    - {op: fault_over}
    - {op: task_state, name: $t, want: {status: running, reserved: null}}
    - {op: stop, background: true}
    - {op: pause, after: 0.3}
    - {op: resume}
    - {op: await_stop}
    - {op: task_state, name: $t, want: {status: done, attempt: 1}}
