# No client derives meaning from the text of a name. These names have no $ prefix, so they must not
# occur in any other scenario.

- name: route words and punctuation
  each: [events, events-2, a/events, renew, a/renew, holders, complete, "-", --help, "a,b", "%", "%2F", "a?used=1", "a#b",
    /a//b/, a/../b, "a+b c", 'a"\b', "ü/锁/🔒"]
  steps:
    - {op: acquire, lock: "{each}", lease: l, want: {locks: [{name: "{each}"}]}}
    - {op: state, name: "{each}", want: {name: "{each}", held: true}}
    - {op: inspect, name: "{each}", want: {held: true}}
    - {op: release, lease: l}
    - {op: state, name: "{each}", want: {held: false}}
    - {op: once, name: "{each}", result: first, want: {result: first}}
    - {op: once, name: "{each}", result: second, want: {result: first}}

- name: in a multi-lock
  steps:
    - {op: acquire, names: ["events/%?", "-x/y"], lease: l, want: {locks: [{name: "events/%?"}, {name: "-x/y"}]}}
    - {op: release, lease: l}
    - {op: state, name: "-x/y", want: {held: false}}

- name: commas in a multi-lock and a pool
  steps:
    - {op: acquire, names: ["$a,b", "$c,d"], want: {locks: [{name: "$a,b"}, {name: "$c,d"}]}}
    - {op: acquire, any: ["$a,b", "$e,f"], want: {locks: [{name: "$e,f"}]}}

- name: invalid
  steps:
    - {op: acquire, lock: "", want: rejected}
    - {op: acquire, lock: ., want: rejected}
    - {op: acquire, lock: .., want: rejected}
    - {op: acquire, lock: "a\nb", want: rejected}
    - {op: acquire, names: [$a, ..], want: rejected}
    - {op: acquire, any: [$a, ..], want: rejected}
