# Priority as a head start. See ../README.md for the format.

- name: head start overtakes a waiter
  forms: [lock, names, any]
  steps:
    - {op: acquire, lock: $a, lease: holder}
    - {op: acquire, lock: $a, wait: -1, owner: routine, lease: routine, background: true}
    - {op: state, name: $a, want: {queue_length: 1}}
    - {op: acquire, lock: $a, wait: -1, head_start: 3600.5, owner: hotfix, lease: hotfix, background: true}
    - {op: state, name: $a, want: {queue: [{owner: hotfix}, {owner: routine}]}}
    - {op: inspect, name: $a, want: {held: true, head_starts: [3600.5, 0]}}
    - {op: release, lease: holder}
    - {op: await, lease: hotfix}
    - {op: state, name: $a, want: {holders: [{owner: hotfix}], queue_length: 1}}
    - {op: release, lease: hotfix}
    - {op: await, lease: routine}

- name: try passes a waiting writer, but never a holder
  steps:
    - {op: acquire, lock: $a, mode: shared, lease: reader}
    - {op: acquire, lock: $a, wait: -1, lease: writer, background: true}
    - {op: state, name: $a, want: {queue_length: 1}}
    - {op: acquire, lock: $a, mode: shared, want: held}
    - {op: acquire, lock: $a, head_start: 3600, want: held}
    - {op: acquire, lock: $a, mode: shared, head_start: 3600, lease: urgent}
    - {op: release, lease: urgent}
    - {op: release, lease: reader}
    - {op: await, lease: writer}

- name: campaign
  steps:
    - {op: acquire, lock: $e, lease: leader}
    - {op: acquire, lock: $e, wait: -1, lease: ordinary, background: true}
    - {op: state, name: $e, want: {queue_length: 1}}
    - {op: campaign, name: $e, head_start: 315360000, lease: preferred, background: true}
    - {op: state, name: $e, want: {queue: [{head_start: 315360000}, {head_start: null}]}}
    - {op: release, lease: leader}
    - {op: await, lease: preferred}
    - {op: state, name: $e, want: {election: true}}
    - {op: release, lease: preferred}
    - {op: await, lease: ordinary}
    - {op: state, name: $e, want: {election: null}}

- name: range
  forms: [lock, names, any]
  steps:
    - {op: acquire, lock: $a, head_start: -5, want: rejected}
    - {op: acquire, lock: $a, head_start: 400000000, want: rejected}
    - {op: acquire, lock: $a, head_start: 0}
