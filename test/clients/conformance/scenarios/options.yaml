# Every acquire option, in every form. See ../README.md for the format.

- name: exclusive
  forms: [lock, names, any]
  steps:
    - {op: acquire, lock: $a, lease: first, permits: []}
    - {op: acquire, lock: $a, want: held}
    - {op: release, lease: first}
    - {op: state, name: $a, want: {held: false}}
    - {op: acquire, lock: $a}

- name: ttl, owner and metadata
  forms: [lock, names, any]
  steps:
    - {op: acquire, lock: $a, ttl: 90.5, owner: 'worker "7" ü', metadata: "a&b=<c> 100%"}
    - {op: state, name: $a, want: {holders: [{ttl: 90.5, owner: 'worker "7" ü', metadata: "a&b=<c> 100%"}]}}

- name: key
  forms: [lock, names, any]
  steps:
    - {op: acquire, lock: $a, key: "{key}", lease: first}
    - {op: acquire, lock: $a, key: "{key}", lease: again}
    - {op: state, name: $a, want: {holder_count: 1}}
    - {op: release, lease: again}
    - {op: state, name: $a, want: {held: false}}

- name: lock delay
  forms: [lock, names, any]
  steps:
    - {op: acquire, lock: $a, lock_delay: 600}
    - {op: break, name: $a, now: true}
    - {op: state, name: $a, want: {holder_count: 0}}
    - {op: acquire, lock: $a, want: held}

- name: wait
  forms: [lock, names, any]
  steps:
    - {op: acquire, lock: $a, lease: holder}
    - {op: acquire, lock: $a, wait: 0.2, want: held}
    - {op: state, name: $a, want: {queue_length: 0}}
    - {op: acquire, lock: $a, wait: -1, owner: second, lease: waiter, background: true}
    - {op: state, name: $a, want: {queue_length: 1}}
    - {op: release, lease: holder}
    - {op: await, lease: waiter}
    - {op: state, name: $a, want: {holders: [{owner: second}]}}

- name: session
  forms: [lock, names, any]
  steps:
    - {op: open_session, session: s}
    - {op: acquire, lock: $a, session: s, wait: 60}
    - {op: acquire, lock: $a, want: held}
    - {op: end_session, session: s}
    - {op: state, name: $a, want: {held: false}}

- name: session is reentrant
  steps:
    - {op: open_session, session: s}
    - {op: acquire, lock: $a, session: s, lease: outer}
    - {op: acquire, lock: $a, session: s, lease: inner}
    - {op: release, lease: inner}
    - {op: acquire, lock: $a, want: held}
    - {op: release, lease: outer}
    - {op: state, name: $a, want: {held: false}}
    - {op: end_session, session: s}

- name: shared
  forms: [lock, names]
  steps:
    - {op: acquire, lock: $a, mode: shared}
    - {op: acquire, lock: $a, mode: shared}
    - {op: state, name: $a, want: {holders: [{mode: shared}, {mode: shared}]}}
    - {op: acquire, lock: $a, want: held}

- name: semaphore
  forms: [lock, names, any]
  steps:
    - {op: acquire, lock: $gpu, slots: 4, take: 2, lease: heavy, permits: [1, 2]}
    - {op: acquire, lock: $gpu, slots: 4, permits: [3]}
    - {op: acquire, lock: $gpu, slots: 4, take: 2, want: held}
    - {op: release, lease: heavy}
    - {op: acquire, lock: $gpu, slots: 4, take: 3, permits: [1, 2, 4]}

- name: semaphore set by an operator
  forms: [lock, names, any]
  steps:
    - {op: limit, name: $gpu, slots: 3}
    - {op: acquire, lock: $gpu, take: 2, permits: [1, 2]}
    - {op: acquire, lock: $gpu, take: 2, want: held}
    - {op: acquire, lock: $gpu, permits: [3]}

- name: rate limit
  forms: [lock, names, any]
  steps:
    - {op: acquire, lock: $rate, slots: 3, per: 3600, take: 2, lease: two, permits: []}
    - {op: release, lease: two}
    - {op: state, name: $rate, want: {slots: 3, per: 3600, taken: 2}}
    - {op: acquire, lock: $rate, slots: 3, per: 3600, take: 2, want: held}
    - {op: acquire, lock: $rate, slots: 3, per: 3600}
    - {op: acquire, lock: $rate, slots: 3, per: 3600, want: held}

- name: rate limit set by an operator
  forms: [lock, names, any]
  steps:
    - {op: limit, name: $rate, slots: 3, per: 3600}
    - {op: acquire, lock: $rate, take: 2, lease: two, permits: []}
    - {op: release, lease: two}
    - {op: acquire, lock: $rate, take: 2, want: held}
    - {op: acquire, lock: $rate}

- name: all clients must agree on the limit
  steps:
    - {op: acquire, lock: $gpu, slots: 3}
    - {op: acquire, lock: $gpu, slots: 4, want: rejected}
    - {op: acquire, lock: $gpu, want: rejected}
    - {op: acquire, lock: $rate, slots: 3, per: 3600}
    - {op: acquire, lock: $rate, slots: 3, per: 60, want: rejected}
    - {op: acquire, lock: $rate, slots: 3, want: rejected}

- name: per-lock options
  steps:
    - op: acquire
      names: [$plain, {name: $file, mode: shared}, {name: $gpu, slots: 9, take: 3}, {name: $rate, slots: 5, per: 3600, take: 2}]
      lease: all
      want: {locks: [{name: $plain, permits: []}, {name: $file, permits: []}, {name: $gpu, permits: [1, 2, 3]}, {name: $rate, permits: []}]}
    - {op: state, name: $rate, want: {per: 3600, taken: 2}}
    - {op: acquire, lock: $file, mode: shared}
    - {op: acquire, lock: $gpu, slots: 9, permits: [4]}
    - {op: acquire, lock: $plain, want: held}
    - {op: release, lease: all}
    - {op: acquire, lock: $plain}

- name: per-lock options replace the request's
  steps:
    - op: acquire
      names: [$a, $b, {name: $c, slots: 2}]
      slots: 4
      take: 3
      want: {locks: [{permits: [1, 2, 3]}, {permits: [1, 2, 3]}, {permits: [1]}]}

- name: multi-lock is all or nothing
  steps:
    - {op: rival, name: $b}
    - {op: acquire, names: [$a, $b], want: held}
    - {op: acquire, lock: $a}
