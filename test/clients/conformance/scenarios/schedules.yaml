# Scheduled tasks: the server learns the deadlines that it monitors. See ../README.md for the format.

- name: deadlines reach the server
  steps:
    - {op: once, name: $t, every: 31536000, start_within: 31536000, overdue_after: 7200, result: a, want: {ran: true}}
    - {op: task_state, name: $t, want: {schedule: {every: 31536000, start_within: 31536000, overdue_after: 7200}, overdue: null}}

- name: overdue_after needs a schedule
  steps:
    - {op: once, name: $t, overdue_after: 7200, result: a, want: rejected}
