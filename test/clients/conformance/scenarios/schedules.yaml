# Scheduled tasks: the server learns the deadlines that it monitors. See ../README.md for the format.

- name: deadlines reach the server
  steps:
    - {op: once, name: $t, every: 31536000, start_within: 31536000, overdue_after: 7200, result: a, want: {ran: true}}
    - {op: task_state, name: $t, want: {schedule: {every: 31536000, start_within: 31536000, overdue_after: 7200}, overdue: null}}

- name: overdue_after needs a schedule
  steps:
    - {op: once, name: $t, overdue_after: 7200, result: a, want: rejected}

# A client may read the task before and after its claim. Neither read decides whether the job runs.

- name: late new job is skipped without reads
  steps:
    - {op: fault, kind: forbidden, method: GET}
    - {op: once, name: $t, cron: "{late cron}", want: {ran: null}}
    - {op: task_state, name: $t, want: {status: done, skipped: true, token: null}}

- name: late new job is skipped without a grant
  steps:
    - {op: once, name: $t, cron: "{late cron}", result: a, want: {ran: null}}
    - {op: task_state, name: $t, want: {status: done, skipped: true, token: null}}

- name: late job with keep runs
  steps:
    - {op: once, name: $t, cron: "{late cron}", keep: 3600, want: {ran: true}}

- name: existing job runs without reads
  steps:
    - {op: claim, name: $t, key: "{key}", cron: "{late cron}"}
    - {op: fail, name: $t, key: "{key}"}
    - {op: fault, kind: forbidden, method: GET}
    - {op: once, name: $t, cron: "{late cron}", want: {ran: true}}

- name: existing job runs after an outage
  steps:
    - {op: claim, name: $t, key: "{key}", cron: "{late cron}"}
    - {op: fail, name: $t, key: "{key}"}
    - {op: fault, kind: no_leader, path: $t, times: 2}
    - {op: once, name: $t, cron: "{late cron}", want: {ran: true}}

- name: job within its deadline runs without the second read
  steps:
    - {op: fault, kind: forbidden, method: GET}
    - {op: once, name: $t, cron: "{late cron}", start_within: 36000, result: a, want: {ran: true}}
    - {op: responded, method: GET, status: 403}

- name: job past its deadline is skipped without reads
  steps:
    - {op: fault, kind: forbidden, method: GET}
    - {op: once, name: $t, cron: "{late cron}", start_within: 3600, result: a, want: {ran: null}}
    - {op: task_state, name: $t, want: {status: done, skipped: true, token: null}}
