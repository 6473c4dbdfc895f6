# Jobs that run by themselves, beyond their first attempt. A job asks the server only every few seconds, so
# these scenarios are in the full run. A job with a period of 90 days has one run during a scenario.

- name: three replicas run each time once
  idle: true
  timed: true
  steps:
    - {op: schedule, name: $t, every: 3, replica: a}
    - {op: schedule, name: $t, every: 3, replica: b}
    - {op: schedule, name: $t, every: 3, replica: c}
    - {op: starts, at_least: 4}
    - {op: stop, replica: a}
    - {op: stop, replica: b}
    - {op: stop, replica: c}
    - {op: each_time_once, name: $t}

- name: idle job makes no claims
  idle: true
  steps:
    - {op: schedule, name: $t, cron: "{late cron}", start_within: 36000, overdue_after: 40000}
    - {op: task_state, name: $t, want: {status: done, schedule: {start_within: 36000, overdue_after: 40000}}}
    - {op: fault, path: /due, times: 2}
    - {op: fault_over}
    - {op: claims, name: $t, at_most: 1}

- name: run of a killed replica is retried
  idle: true
  timed: true
  steps:
    - {op: work, hold: true}
    - {op: schedule, name: $t, every: 7776000, ttl: 6, retry_delay: 0.1, replica: a, own_process: true}
    - {op: starts, at_least: 1}
    - {op: schedule, name: $t, every: 7776000, ttl: 3600, retry_delay: 0.1, replica: b}
    - {op: crash, replica: a}
    - {op: starts, at_least: 2}
    - {op: work, hold: false}
    - {op: task_state, name: $t, want: {status: done, attempt: 2}}

- name: new nightly job waits for a trigger
  idle: true
  steps:
    - {op: schedule, name: $t, cron: "{late cron}"}
    - {op: task_state, name: $t, want: {status: done, skipped: true}}
    - {op: starts, at_most: 0}
    - {op: operator, name: $t, action: trigger}
    - {op: task_state, name: $t, want: {status: done, outcome: succeeded}}
    - {op: starts, at_least: 1, at_most: 1}

- name: pause and resume
  idle: true
  steps:
    - {op: work, hold: true}
    - {op: schedule, name: $t, every: 2}
    - {op: starts, at_least: 1}
    - {op: operator, name: $t, action: pause}
    - {op: work, hold: false}
    - {op: fault, path: /due, times: 3}
    - {op: fault_over}
    - {op: starts, at_most: 1}
    - {op: operator, name: $t, action: resume}
    - {op: starts, at_least: 2}

- name: outage at the start
  idle: true
  timed: true
  servers: [down]
  client: {retry_timeout: 2}
  steps:
    - {op: schedule, name: $t, every: 7776000}
    - {op: come_up, after: 4}
    - {op: starts, at_least: 1}
    - {op: stop}

# The outage is shorter than the retry timeout.
- name: rejection after a short outage at the start
  each: [page_404, forbidden]
  idle: true
  timed: true
  servers: [down]
  steps:
    - {op: fault, kind: "{each}", method: POST, times: 1}
    - {op: schedule, name: $t, every: 7776000}
    - {op: come_up, after: 4}
    - {op: starts, at_least: 1}
    - {op: stop}

- name: later failure of all requests
  each: [reset, no_leader, unauthorized, no_route]
  idle: true
  timed: true
  client: {retry_timeout: 2}
  steps:
    - {op: schedule, name: $t, every: 7776000}
    - {op: task_state, name: $t, want: {status: done}}
    - {op: state, name: $t, want: {held: false}} # the command line releases its lock after the report
    - {op: fault, kind: "{each}"}
    - {op: operator, name: $t, action: trigger}
    - {op: fault_over, after: 8}
    - {op: starts, at_least: 2}
    - {op: stop}

- name: rejected claim is tried again
  idle: true
  steps:
    - {op: fault, kind: forbidden, method: POST, path: $t, times: 1}
    - {op: schedule, name: $t, every: 7776000}
    - {op: starts, at_least: 1}
    - {op: stop}

- name: failing run has three attempts
  idle: true
  steps:
    - {op: work, fail: true}
    - {op: schedule, name: $t, every: 7776000, retry_delay: 0.1}
    - {op: starts, at_least: 3}
    - {op: task_state, name: $t, want: {status: failed, attempt: 3}}
    - {op: stop}
    - {op: starts, at_most: 3}

- name: max_attempts prevents the retry
  idle: true
  steps:
    - {op: work, fail: true}
    - {op: schedule, name: $t, every: 7776000, retry_delay: 0.1, max_attempts: 1}
    - {op: task_state, name: $t, want: {status: failed, attempt: 1}}

- name: retry is delayed by default
  idle: true
  steps:
    - {op: work, fail: true}
    - {op: schedule, name: $t, every: 7776000}
    - {op: starts, at_least: 1}
    - {op: fault, path: /due, times: 2}
    - {op: fault_over}
    - {op: starts, at_most: 1}

- name: retry delay does not postpone the next time
  idle: true
  steps:
    - {op: work, fail: true}
    - {op: schedule, name: $t, every: 2, retry_delay: 3600}
    - {op: starts, at_least: 3}
    - {op: stop}

- name: stopping starts no attempt that is due
  idle: true
  timed: true
  steps:
    - {op: work, hold: true}
    - {op: schedule, name: $t, every: 1}
    - {op: starts, at_least: 1}
    - {op: stop, background: true}
    - {op: pause, after: 3}
    - {op: work, hold: false}
    - {op: await_stop}
    - {op: starts, at_most: 1}

# A try would give up after one request.
- name: claim without a response is retried
  idle: true
  client: {try_timeout: 3}
  timed: true
  steps:
    - {op: fault, kind: hold_response, method: POST, path: $t, times: 1}
    - {op: schedule, name: $t, every: 7776000, ttl: 3600, max_attempts: 1}
    - {op: task_state, name: $t, want: {status: done, attempt: 1}}

# If the addresses shared one try timeout, each would have a second.
- name: each address has a whole try timeout
  each: [slow_response, silent]
  idle: true
  timed: true
  servers: [healthy, healthy, healthy]
  steps:
    - {op: fault, server: 0, kind: "{each}", delay: 1.2}
    - {op: fault, server: 1, kind: "{each}", delay: 1.2}
    - {op: fault, server: 2, kind: slow_response, delay: 2.2}
    - {op: schedule, name: $t, every: 7776000, ttl: 3600}
    - {op: starts, at_least: 1}
