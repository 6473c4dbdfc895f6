# The rule for the end of a task in docs/clients/writing-a-client.md.
# The fault "hold_response" lets a report take effect, and keeps its response until "resume".

# The pause outlasts the claim's deadline, which must no longer apply.
- name: renewal overtakes the response to a completion
  idle: true
  timed: true
  steps:
    - {op: fault, kind: hold_response, path: /complete, times: 1}
    - {op: once, name: $t, ttl: 6, lease: l, background: true}
    - {op: responded, method: POST, path: /renew, status: 409}
    - {op: pause, after: 4}
    - {op: responded, method: POST, path: /renew, status: 409, at_most: 1}
    - {op: resume}
    - {op: await, lease: l, want: {ran: true, told_of_loss: false}}
    - {op: task_state, name: $t, want: {status: done}}

- name: renewal overtakes the response to a failure
  idle: true
  timed: true
  steps:
    - {op: fault, kind: hold_response, path: /fail, times: 1}
    - {op: once, name: $t, ttl: 6, fail: broken, lease: l, background: true}
    - {op: responded, method: POST, path: /renew, status: 409}
    - {op: pause, after: 4}
    - {op: responded, method: POST, path: /renew, status: 409, at_most: 1}
    - {op: resume}
    - {op: await, lease: l, want: {failed: true, told_of_loss: false}}
    - {op: task_state, name: $t, want: {status: open, attempt: 1}}

- name: renewal finds that the claim of a completion was really lost
  idle: true
  timed: true
  steps:
    - {op: fault, kind: hold, path: /complete, times: 1}
    - {op: once, name: $t, ttl: 6, lease: l, background: true}
    - {op: fault_over}
    - {op: forget, name: $t, now: true}
    - {op: claim, name: $t, key: "{key}", want: {status: claimed}}
    - {op: responded, method: POST, path: /renew, status: 409}
    - {op: resume}
    - {op: await, lease: l, want: lost}
    - {op: task_state, name: $t, want: {status: running}}

- name: deadline applies during a completion
  idle: true
  timed: true
  client: {retry_timeout: 3600}
  steps:
    - {op: fault, kind: lose_response, path: /complete, times: 1, then: no_leader}
    - {op: once, name: $t, ttl: 4, lease: l, background: true}
    - {op: responded, method: POST, path: /complete, status: 503}
    - {op: fault_over, after: 5}
    - {op: await, lease: l, want: {ran: true, told_of_loss: true}}

- name: deadline applies during a failure
  idle: true
  timed: true
  client: {retry_timeout: 3600}
  steps:
    - {op: fault, kind: lose_response, path: /fail, times: 1, then: no_leader}
    - {op: once, name: $t, ttl: 4, fail: broken, lease: l, background: true}
    - {op: responded, method: POST, path: /fail, status: 503}
    - {op: fault_over, after: 5}
    - {op: await, lease: l, want: {failed: true, told_of_loss: true}}

# Every response to the report takes longer than the default try timeout. A client that does not wait
# for it retries for one TTL. With only one address, the command line has a longer try timeout.
- name: slow server confirms a completion
  idle: true
  servers: [healthy, healthy]
  steps:
    - {op: fault, kind: slow_response, path: /complete, delay: 4}
    - {op: fault, kind: slow_response, path: /complete, delay: 4, server: 1}
    - {op: once, name: $t, ttl: 3600, want: {ran: true, told_of_loss: false}}
    - {op: task_state, name: $t, want: {status: done}}

- name: slow server confirms a failure
  idle: true
  servers: [healthy, healthy]
  steps:
    - {op: fault, kind: slow_response, path: /fail, delay: 4}
    - {op: fault, kind: slow_response, path: /fail, delay: 4, server: 1}
    - {op: once, name: $t, ttl: 3600, fail: broken, want: {failed: true, told_of_loss: false}}
    - {op: task_state, name: $t, want: {status: open, attempt: 1}}

- name: response to a completion without a record is lost
  steps:
    - {op: fault, kind: lose_response, path: /complete, times: 1}
    - {op: once, name: $t, ttl: 3600, keep: 0, want: {ran: true, told_of_loss: false}}
    - {op: responded, method: POST, path: /complete, status: 200}

- name: response to a failure without a record is lost
  steps:
    - {op: fault, kind: lose_response, path: /fail, times: 1}
    - {op: once, name: $t, ttl: 3600, keep: 0, max_attempts: 1, fail: broken, want: {failed: true, told_of_loss: false}}
    - {op: responded, method: POST, path: /fail, status: 200}

- name: completion without a record survives an outage that outlasts its claim
  idle: true
  timed: true
  client: {retry_timeout: 3600}
  steps:
    - {op: fault, kind: lose_response, path: /complete, times: 1, then: no_leader}
    - {op: once, name: $t, ttl: 4, keep: 0, lease: l, background: true}
    - {op: responded, method: POST, path: /complete, status: 503}
    - {op: fault_over, after: 4}
    - {op: await, lease: l, want: {ran: true}}

# The first attempt never reaches the server, but the client cannot know that.
- name: retried completion of a lost claim is no success while a rival runs
  steps:
    - {op: fault, kind: hold, path: /complete, times: 1}
    - {op: once, name: $t, ttl: 3600, keep: 0, lease: l, background: true}
    - {op: fault_over}
    - {op: forget, name: $t, now: true}
    - {op: claim, name: $t, key: "{key}", keep: 0, want: {status: claimed}}
    - {op: fault, disconnect: true}
    - {op: await, lease: l, want: lost}
    - {op: complete, name: $t, key: "{key}"}

# The server remembers a completion without a record only for a while, and then responds to its retry in the same way.
- name: rejected retry of a completion without a record has an unknown outcome
  steps:
    - {op: fault, kind: hold, path: /complete, times: 1}
    - {op: once, name: $t, ttl: 3600, keep: 0, lease: l, background: true}
    - {op: fault_over}
    - {op: forget, name: $t, now: true}
    - {op: fault, disconnect: true}
    - {op: await, lease: l, want: unknown}

- name: rejected first completion without a record is a loss
  steps:
    - {op: fault, kind: hold, path: /complete, times: 1}
    - {op: once, name: $t, ttl: 3600, keep: 0, lease: l, background: true}
    - {op: fault_over}
    - {op: forget, name: $t, now: true}
    - {op: resume}
    - {op: await, lease: l, want: lost}

- name: rejected retry of a completion that would have left a record is a loss
  steps:
    - {op: fault, kind: hold, path: /complete, times: 1}
    - {op: once, name: $t, ttl: 3600, lease: l, background: true}
    - {op: fault_over}
    - {op: forget, name: $t, now: true}
    - {op: fault, disconnect: true}
    - {op: await, lease: l, want: lost}

- name: retried failure of a lost claim leaves the rival running
  steps:
    - {op: fault, kind: hold, path: /fail, times: 1}
    - {op: once, name: $t, ttl: 3600, keep: 0, max_attempts: 1, fail: broken, lease: l, background: true}
    - {op: fault_over}
    - {op: forget, name: $t, now: true}
    - {op: claim, name: $t, key: "{key}", keep: 0, want: {status: claimed}}
    - {op: fault, disconnect: true}
    - {op: await, lease: l, want: {failed: true}}
    - {op: responded, method: POST, path: /fail, status: 409}
    - {op: complete, name: $t, key: "{key}"}

# The function ignores the report's error, and the next renewal is twenty minutes away.
- name: progress that finds the claim gone ends it at once
  steps:
    - {op: fault, kind: hold, path: /renew, times: 1}
    - {op: once, name: $t, ttl: 3600, progress: half, hang: true, result: a, lease: l, background: true}
    - {op: fault_over}
    - {op: forget, name: $t, now: true}
    - {op: resume}
    - {op: await, lease: l, want: lost}

- name: progress is cleaned, and cut after the last character that fits
  steps:
    - {op: fault, kind: hold, path: /complete, times: 1}
    - {op: once, name: $t, ttl: 3600, progress: "\e[32m{x*16377}ü🔒", lease: l, background: true}
    - {op: fault_over}
    - {op: task_state, name: $t, want: {progress: " [32m{x*16377}ü"}}
    - {op: resume}
    - {op: await, lease: l, want: {ran: true}}

- name: progress and error of a failure are cleaned, and no character is split
  steps:
    - {op: fault, kind: hold, path: /fail, times: 1}
    - {op: once, name: $t, ttl: 3600, progress: "\e[31m{x*16376}🔒", fail: "\e[31m{x*20000}", lease: l, background: true}
    - {op: fault_over}
    - {op: task_state, name: $t, want: {progress: " [31m{x*16376}"}}
    - {op: resume}
    - {op: await, lease: l, want: {failed: true}}
    - {op: responded, method: POST, path: /fail, status: 200}
