- name: first free lock in the given order
  steps:
    - {op: acquire, any: [$b, $a, $c], lease: first, want: {locks: [{name: $b}]}}
    - {op: acquire, any: [$b, $a, $c], want: {locks: [{name: $a}]}}
    - {op: acquire, lock: $a, want: held}
    - {op: acquire, any: [$b, $a, $c], want: {locks: [{name: $c}]}}
    - {op: acquire, any: [$b, $a, $c], want: held}
    - {op: release, lease: first}
    - {op: acquire, any: [$c, $a, $b], want: {locks: [{name: $b}]}}

- name: count is all or nothing
  steps:
    - {op: acquire, any: [$a, $b, $c], count: 2, lease: two, want: {locks: [{name: $a}, {name: $b}]}}
    - {op: acquire, any: [$a, $b, $c], count: 2, want: held}
    - {op: acquire, lock: $c}
    - {op: release, lease: two}
    - {op: acquire, any: [$a, $b], count: 2, want: {locks: [{name: $a}, {name: $b}]}}

- name: waiter gets the lock that becomes free
  steps:
    - {op: rival, name: $a}
    - {op: acquire, lock: $b, lease: holder}
    - {op: acquire, any: [$a, $b], wait: -1, lease: waiter, background: true}
    - {op: state, name: $b, want: {queue_length: 1}}
    - {op: release, lease: holder}
    - {op: await, lease: waiter, want: {locks: [{name: $b}]}}
    - {op: state, name: $a, want: {queue_length: 0}}
    - {op: release, lease: waiter}
    - {op: state, name: $b, want: {held: false}}

- name: weight applies to every member
  steps:
    - {op: limit, name: $a, slots: 3000, per: 3600}
    - {op: limit, name: $b, slots: 3000, per: 3600}
    - {op: acquire, any: [$a, $b], take: 2000, want: {locks: [{name: $a}]}}
    - {op: acquire, any: [$a, $b], take: 2000, want: {locks: [{name: $b}]}}
    - {op: state, name: $a, want: {taken: 2000}}
    - {op: state, name: $b, want: {taken: 2000}}

- name: per-lock options
  steps:
    - op: acquire
      any: &hosts [{name: $a, slots: 4, take: 3}, {name: $b, slots: 2}]
      lease: three
      want: {locks: [{name: $a, permits: [1, 2, 3]}]}
    - {op: acquire, any: *hosts, want: {locks: [{name: $b, permits: [1]}]}}
    - {op: acquire, lock: $a, slots: 4, permits: [4]}
    - {op: release, lease: three}
    - op: acquire
      any: [$c, {name: $a, slots: 4, take: 2}, {name: $b, slots: 2}]
      count: 2
      want: {locks: [{name: $c, permits: []}, {name: $a, permits: [1, 2]}]}
    - {op: acquire, any: [$c, {name: $rate, slots: 5, per: 3600}], want: {locks: [{name: $rate}]}}
    - {op: state, name: $rate, want: {per: 3600, taken: 1}}

- name: no shared mode
  steps:
    - {op: acquire, any: [$a, $b], mode: shared, want: rejected}

- name: per-lock options have no shared mode
  steps:
    - {op: acquire, any: [{name: $a, mode: shared}, $b], want: rejected}

- name: member with too few permits is skipped
  steps:
    - {op: limit, name: $small, slots: 1}
    - {op: limit, name: $large, slots: 4}
    - {op: acquire, any: [$small, $large], take: 2, want: {locks: [{name: $large, permits: [1, 2]}]}}
