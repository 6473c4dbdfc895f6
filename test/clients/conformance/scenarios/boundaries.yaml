# Zero, the largest valid values, and the first invalid ones.

- name: invalid limits
  forms: [lock, names, any]
  steps:
    - {op: acquire, lock: $a, slots: 0, want: rejected}
    - {op: acquire, lock: $a, slots: -1, want: rejected}
    - {op: acquire, lock: $a, slots: 1000001, want: rejected}
    - {op: acquire, lock: $a, slots: 3, take: 0, want: rejected}
    - {op: acquire, lock: $a, slots: 3, take: 4, want: rejected}
    - {op: acquire, lock: $a, take: 2, want: rejected}
    - {op: acquire, lock: $a, per: 60, want: rejected}
    - {op: acquire, lock: $a, slots: 3, per: 0, want: rejected}
    - {op: acquire, lock: $a, slots: 3, mode: shared, want: rejected}
    - {op: acquire, lock: $a}

- name: per-lock options are validated
  steps:
    - {op: acquire, names: [$a, {name: $b, slots: 3, take: 4}], want: rejected}
    - {op: acquire, names: [$a, {name: $b, slots: 3, take: 0}], want: rejected}
    - {op: acquire, lock: $a}

- name: largest limits
  steps:
    - {op: acquire, lock: $gpu, slots: 1000000, take: 1000000, permits: []}
    - {op: state, name: $gpu, want: {taken: 1000000}}
    - {op: acquire, lock: $rate, slots: 1000000000, take: 1000000000, per: 31622400}
    - {op: state, name: $rate, want: {taken: 1000000000, per: 31622400}}

- name: durations
  steps:
    - {op: acquire, lock: $a, ttl: -1, want: rejected}
    - {op: acquire, lock: $a, ttl: 31622401, want: rejected}
    - {op: acquire, lock: $a, lock_delay: -1, want: rejected}
    - {op: acquire, lock: $a, lock_delay: 3601, want: rejected}
    - {op: acquire, lock: $a, ttl: 31622400, wait: 31622400, lock_delay: 3600, lease: year}
    - {op: state, name: $a, want: {holders: [{ttl: 31622400}]}}
    - {op: acquire, lock: $a, wait: 0, want: held}
    - {op: acquire, lock: $b, wait: 0, lock_delay: 0}
    - {op: release, lease: year}

- name: text lengths
  steps:
    - {op: acquire, lock: "{n*513}", want: rejected}
    - {op: acquire, lock: $a, owner: "{o*257}", want: rejected}
    - {op: acquire, lock: $a, metadata: "{m*4097}", want: rejected}
    - {op: acquire, lock: $a, key: short, want: rejected}
    - {op: acquire, lock: "{n*512}", owner: "{o*256}", metadata: "{m*4096}"}
    - {op: state, name: "{n*512}", want: {holders: [{owner: "{o*256}", metadata: "{m*4096}"}]}}

- name: number of locks
  steps:
    - {op: acquire, names: [], want: rejected}
    - {op: acquire, any: [], want: rejected}
    - {op: acquire, names: [$a, $a], want: rejected}
    - {op: acquire, any: [$a, $a], want: rejected}
    - {op: acquire, any: [$a, $b], count: 0, want: rejected}
    - {op: acquire, any: [$a, $b], count: 3, want: rejected}
    - {op: acquire, names: "{65 names}", want: rejected}
    - {op: acquire, any: "{65 names}", want: rejected}
    - {op: acquire, any: "{64 names}", count: 63, lease: most}
    - {op: release, lease: most}
    - {op: acquire, names: "{64 names}"}
    - {op: state, name: $n63, want: {held: true}}

- name: operator limit of zero pauses the lock
  forms: [lock, names, any]
  steps:
    - {op: limit, name: $a, slots: 0}
    - {op: acquire, lock: $a, want: held}
    - {op: acquire, lock: $a, wait: -1, lease: waiter, background: true}
    - {op: state, name: $a, want: {queue_length: 1}}
    - {op: limit, name: $a, slots: 1}
    - {op: await, lease: waiter, permits: [1]}
