# The rules of lead, from docs/contribute/client-rules.md. A job pauses for up to five seconds after each term.

# A stall of ten seconds would have the stop logged as slow.
- name: stop resigns when the function has ended
  timed: true
  client: {record_log: true}
  steps:
    - {op: work, hold: true}
    - {op: lead, name: $e, ttl: 3600}
    - {op: journal, lines: [a begin]}
    - {op: lead, name: $e, ttl: 3600, replica: b}
    - {op: state, name: $e, want: {holders: [{metadata: a}], queue_length: 1}}
    - {op: stop, background: true}
    - {op: journal, lines: [a begin, a stop]}
    - {op: check, lease: a}
    - {op: state, name: $e, want: {holders: [{metadata: a}], queue_length: 1}}
    - {op: job_state, want: {ended: false}}
    - {op: journal, finish: true, lines: [a begin, a stop, a end, b begin]}
    - {op: await_stop}
    - {op: job_state, replica: b, want: {ended: false}}
    - {op: logged, name: $e, want: {levels: []}}

- name: lease is renewed while the function stops
  idle: true
  timed: true
  steps:
    - {op: work, hold: true}
    - {op: lead, name: $e, ttl: 4}
    - {op: journal, lines: [a begin]}
    - {op: stop, background: true}
    - {op: journal, lines: [a begin, a stop]}
    - {op: pause, after: 4}
    - {op: check, lease: a}
    - {op: journal, finish: true, lines: [a begin, a stop, a end]}
    - {op: await_stop}
    - {op: state, name: $e, want: {held: false}}

- name: stopped standby leaves the queue
  client: {record_log: true}
  steps:
    - {op: rival, name: $e}
    - {op: lead, name: $e, ttl: 3600, head_start: 60}
    - {op: state, name: $e, want: {queue: [{head_start: 60}]}}
    - {op: stop}
    - {op: sent, method: DELETE, at_least: 1}
    - {op: state, name: $e, want: {queue_length: 0}}
    - {op: journal, lines: []}
    - {op: logged, name: $e, want: {levels: []}}

- name: unhandled signal releases nothing
  steps:
    - {op: lead, name: $e, ttl: 3600, own_process: true}
    - {op: journal, lines: [a begin]}
    - {op: crash, signal: SIGTERM}
    - {op: sent, method: DELETE, at_most: 0}
    - {op: state, name: $e, want: {held: true}}

- name: force-release is completed when the function has ended
  idle: true
  timed: true
  steps:
    - {op: work, hold: true}
    - {op: lead, name: $e, ttl: 6}
    - {op: journal, lines: [a begin]}
    - {op: break, name: $e}
    - {op: journal, lines: [a begin, a stop]}
    - {op: check, lease: a, want: lost}
    - {op: sent, method: DELETE, at_most: 0}
    - {op: journal, finish: true, lines: [a begin, a stop, a end, a begin], lasts: 0.5} # a stall can make that 2, the shortest pause
    - {op: responded, method: DELETE, status: 409}

# The lock is free at once, so only the job keeps the calls apart.
- name: calls do not overlap after an immediate force-release
  idle: true
  timed: true
  steps:
    - {op: work, hold: true}
    - {op: lead, name: $e, ttl: 4}
    - {op: journal, lines: [a begin]}
    - {op: break, name: $e, now: true}
    - {op: journal, lines: [a begin, a stop]}
    - {op: pause, after: 5.5}
    - {op: state, name: $e, want: {held: false}}
    - {op: journal, lines: [a begin, a stop]}
    - {op: journal, finish: true, lines: [a begin, a stop, a end, a begin]}

- name: maximum holding time ends the term
  idle: true
  timed: true
  steps:
    - {op: lead, name: $e, ttl: 3600, max_hold: 2}
    - {op: journal, lines: [a begin, a stop, a end, a begin], more: true}

- name: exception is logged, and the job campaigns again after a pause
  idle: true
  client: {record_log: true}
  steps:
    - {op: work, hold: true}
    - {op: lead, name: $e, ttl: 3600, ends: fail}
    - {op: journal, lines: [a begin]}
    - {op: journal, finish: true, lines: [a begin, a end, a begin], more: true, lasts: 1}
    - {op: logged, name: $e, at_least: 1, says: [broker is down]}

- name: early return is logged, and the job campaigns again after a pause
  idle: true
  client: {record_log: true}
  steps:
    - {op: work, hold: true}
    - {op: lead, name: $e, ttl: 3600, ends: return}
    - {op: journal, lines: [a begin]}
    - {op: journal, finish: true, lines: [a begin, a end, a begin], more: true, lasts: 1}
    - {op: logged, name: $e, at_least: 1, says: [returned]}

- name: handover ends the term, and the next campaign keeps its head start
  idle: true
  client: {record_log: true}
  steps:
    - {op: lead, name: $e, ttl: 3600, head_start: 60}
    - {op: journal, lines: [a begin]}
    - {op: acquire, lock: $e, ttl: 3600, wait: -1, owner: heir, lease: l, background: true}
    - {op: state, name: $e, want: {queue_length: 1}}
    - {op: hand_over, lease: a, to: heir}
    - {op: await, lease: l}
    - {op: journal, lines: [a begin, a stop, a end]}
    - {op: state, name: $e, want: {holders: [{owner: heir}], queue: [{head_start: 60}]}}
    - {op: release, lease: l}
    - {op: journal, lines: [a begin, a stop, a end, a begin]}
    - {op: logged, name: $e, want: {levels: []}}

- name: bad TTL is rejected
  steps:
    - {op: lead, name: $e, ttl: 999999999, want: rejected}
    - {op: journal, lines: []}

- name: name of another job is rejected
  steps:
    - {op: schedule, name: $e, every: 7776000}
    - {op: starts, at_least: 1}
    - {op: lead, name: $e, want: rejected, says: [already]}

- name: later rejection does not end the job
  idle: true
  steps:
    - {op: lead, name: $e, ttl: 3600}
    - {op: journal, lines: [a begin]}
    - {op: fault, kind: forbidden, method: POST, path: $e, times: 1}
    - {op: release, lease: a}
    - {op: journal, lines: [a begin, a stop, a end, a begin]}
    - {op: fault_over}

- name: outage at the start
  idle: true
  timed: true
  servers: [down]
  client: {retry_timeout: 2}
  steps:
    - {op: lead, name: $e, ttl: 3600}
    - {op: come_up, after: 3}
    - {op: journal, lines: [a begin]}

- name: outage ends the term
  idle: true
  timed: true
  expires: true
  steps:
    - {op: lead, name: $e, ttl: 4}
    - {op: journal, lines: [a begin]}
    - {op: fault, kind: reset}
    - {op: journal, lines: [a begin, a stop, a end]}
    - {op: fault}
    - {op: journal, lines: [a begin, a stop, a end, a begin]}
