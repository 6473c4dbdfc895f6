# Subtree locks. See ../README.md for the format. A short wait stands in for a try where the error
# matters, because some try methods return nothing instead of an error.

- name: tree blocks the names below it
  forms: [lock, names, any]
  steps:
    - {op: acquire, names: [$t/], tree: true, owner: migration, lease: tree}
    - {op: inspect, name: $t/, want: {held: true, tree: true, blocked_by: null}}
    - {op: inspect, name: $t/x, want: {held: false, tree: false, blocked_by: {name: $t/, owner: migration, queued: false}}}
    - {op: acquire, lock: $t/x, wait: 0.1, want: held, blocked_by: {name: $t/, owner: migration}, says: ['"$t/"', migration]}
    - {op: acquire, lock: $t}
    - {op: release, lease: tree}
    - {op: acquire, lock: $t/x}

- name: tree waits for a holder below it, and is not overtaken
  steps:
    - {op: acquire, lock: $t/x, owner: item, lease: item}
    - {op: acquire, lock: $t/, tree: true, wait: 0.1, want: held, blocked_by: {name: $t/x, owner: item}, says: ['"$t/x"']}
    - {op: acquire, lock: $t/, tree: true, wait: -1, owner: migration, lease: tree, background: true}
    - {op: state, name: $t/, want: {queue_length: 1}}
    - {op: acquire, lock: $t/y, wait: 0.1, want: held, blocked_by: {name: $t/, owner: migration, queued: true}}
    - {op: release, lease: item}
    - {op: await, lease: tree}

- name: shared tree
  steps:
    - {op: acquire, lock: $t/, tree: true, mode: shared}
    - {op: acquire, lock: $t/x, mode: shared}
    - {op: acquire, lock: $t/y, want: held}

- name: error names the tree instead of a compatible holder
  steps:
    - {op: acquire, lock: $t/x, mode: shared, lease: reader}
    - {op: acquire, lock: $t/, tree: true, wait: -1, lease: tree, background: true}
    - {op: state, name: $t/, want: {queue_length: 1}}
    - {op: acquire, lock: $t/x, mode: shared, wait: 0.1, want: held, says: ['"$t/"']}
    - {op: release, lease: reader}
    - {op: await, lease: tree}

- name: multi-lock
  steps:
    - {op: acquire, names: [$a/, $b/], tree: true}
    - {op: acquire, names: [$plain/, {name: $c/, tree: true}, {name: $gpu, slots: 2}]}
    - {op: acquire, lock: $a/x, want: held}
    - {op: acquire, lock: $b/x, want: held}
    - {op: acquire, lock: $c/x, want: held}
    - {op: acquire, lock: $plain/x}

- name: session does not block itself
  steps:
    - {op: open_session, session: s}
    - {op: acquire, lock: $t/, tree: true, session: s}
    - {op: acquire, lock: $t/x, session: s}
    - {op: acquire, lock: $t/y, want: held}
    - {op: end_session, session: s}

- name: invalid requests
  steps:
    - {op: acquire, lock: $t, tree: true, want: rejected}
    - {op: acquire, lock: $t/, tree: true, slots: 2, want: rejected}
    - {op: acquire, lock: $t/, tree: true, take: 2, want: rejected}
    - {op: acquire, lock: $t/, tree: true, slots: 2, per: 60, want: rejected}
    - {op: acquire, names: [{name: $t/, tree: true}, $t/x], want: rejected}
    - {op: acquire, any: [$t/, $u/], tree: true, want: rejected}
    - {op: acquire, any: [{name: $t/, tree: true}, $u], want: rejected}
    - {op: acquire, lock: $t/}
    - {op: acquire, lock: $t/, tree: true, want: rejected}
