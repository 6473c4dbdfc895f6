# The rules of lead that take ten seconds. lead.yaml has the others.

- name: slow stop is logged once
  idle: true
  client: {record_log: true}
  steps:
    - {op: work, hold: true}
    - {op: lead, name: $e, ttl: 3600}
    - {op: journal, lines: [a begin]}
    - {op: stop, background: true}
    - {op: logged, name: $e, at_least: 1}
    - {op: check, lease: a}
    - {op: journal, finish: true, lines: [a begin, a stop, a end]}
    - {op: await_stop}
    - {op: logged, name: $e, want: {levels: [warning]}}

# The first renewal of any lease is due within ten seconds.
- name: loss is logged once
  idle: true
  client: {record_log: true}
  steps:
    - {op: lead, name: $e, ttl: 3600}
    - {op: journal, lines: [a begin]}
    - {op: break, name: $e}
    - {op: journal, lines: [a begin, a stop, a end, a begin]}
    - {op: logged, name: $e, at_least: 1, want: {levels: [warning]}}

# The outage is shorter than the retry timeout.
- name: rejection after a short outage at the start
  each: [page_404, forbidden]
  idle: true
  timed: true
  servers: [down]
  steps:
    - {op: fault, kind: "{each}", method: POST, times: 1}
    - {op: lead, name: $e, ttl: 3600}
    - {op: come_up, after: 4}
    - {op: journal, lines: [a begin]}
