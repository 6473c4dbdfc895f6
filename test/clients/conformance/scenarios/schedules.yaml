# Scheduled tasks: the server learns the deadlines that it monitors. See ../README.md for the format.

- name: deadlines reach the server
  steps:
    - {op: once, name: $t, every: 31536000, start_within: 31536000, overdue_after: 7200, result: a, want: {ran: true}}
    - {op: task_state, name: $t, want: {schedule: {every: 31536000, start_within: 31536000, overdue_after: 7200}, overdue: null}}

- name: overdue_after needs a schedule
  steps:
    - {op: once, name: $t, overdue_after: 7200, result: a, want: rejected}

# Only the server decides whether a run is too late to start.

- name: late new job is skipped without a grant
  steps:
    - {op: once, name: $t, cron: "{late cron}", result: a, want: {ran: null}}
    - {op: task_state, name: $t, want: {status: done, skipped: true, token: null}}

- name: late job with keep runs
  steps:
    - {op: once, name: $t, cron: "{late cron}", keep: 3600, want: {ran: true}}

- name: late existing job runs
  steps:
    - {op: claim, name: $t, key: "{key}", cron: "{late cron}"}
    - {op: fail, name: $t, key: "{key}"}
    - {op: once, name: $t, cron: "{late cron}", want: {ran: true}}

- name: existing job runs after an outage
  steps:
    - {op: claim, name: $t, key: "{key}", cron: "{late cron}"}
    - {op: fail, name: $t, key: "{key}"}
    - {op: fault, kind: no_leader, path: $t, times: 2}
    - {op: once, name: $t, cron: "{late cron}", want: {ran: true}}

- name: job within its deadline runs
  steps:
    - {op: once, name: $t, cron: "{late cron}", start_within: 36000, result: a, want: {ran: true}}

- name: job past its deadline is skipped
  steps:
    - {op: once, name: $t, cron: "{late cron}", start_within: 3600, result: a, want: {ran: null}}
    - {op: task_state, name: $t, want: {status: done, skipped: true, token: null}}

- name: claim needs no read
  steps:
    - {op: once, name: $new, cron: "{due cron}", ttl: 3600, result: a, want: {ran: true}}
    - {op: once, name: $late, cron: "{late cron}", start_within: 36000, ttl: 3600, result: a, want: {ran: true}}
    - {op: sent, method: GET, at_most: 0}
