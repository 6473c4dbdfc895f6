# Task revisions: the newest wins. See ../README.md for the format.

- name: only newer revisions run
  steps:
    - {op: once, name: $t, revision: 41, result: a, want: {ran: true, result: a, outdated_by: null}}
    - {op: once, name: $t, revision: 43, result: b, want: {ran: true, result: b}}
    - {op: once, name: $t, revision: 42, result: c, want: {ran: null, outdated_by: 43}}
    - {op: once, name: $t, revision: 43, result: d, want: {ran: null, result: b, outdated_by: null}}
    - {op: once, name: $t, result: e, want: {ran: null, result: b, outdated_by: null}}
    - {op: task_state, name: $t, want: {status: done, revision: 43, forgotten_in: null}}

- name: newest waiter wins
  steps:
    - {op: claim, name: $t, revision: 1, key: "{key}"}
    - {op: once, name: $t, revision: 2, result: stale, lease: older, background: true}
    - {op: task_state, name: $t, want: {queue_length: 1}}
    - {op: once, name: $t, revision: 3, result: fresh, lease: newer, background: true}
    - {op: task_state, name: $t, want: {queue_length: 2}}
    - {op: complete, name: $t, key: "{key}"}
    - {op: await, lease: older, want: {ran: null, outdated_by: 3}}
    - {op: await, lease: newer, want: {ran: true, result: fresh}}

- name: range
  steps:
    - {op: once, name: $t, revision: 0, result: a, want: rejected}
    - {op: once, name: $t, revision: 9007199254740992, result: a, want: rejected}
    - {op: once, name: $t, revision: 9007199254740991, result: a, want: {ran: true}}
    - {op: once, name: $t, revision: 9007199254740990, result: a, want: {outdated_by: 9007199254740991}}

- name: no schedule
  steps:
    - {op: once, name: $t, revision: 1, every: 3600, result: a, want: rejected}
