# The state and the last error of a job. slow_job_states.yaml has the scenarios that need a default timeout or
# several pauses. The fault never_due keeps a scheduled job from making its next attempt.

- name: successful attempt
  steps:
    - {op: work, hold: true}
    - {op: schedule, name: $t, every: 7776000, ttl: 3600}
    - {op: starts, at_least: 1}
    - {op: job_status, want: {state: running, has_error: false}}
    - {op: work, hold: false}
    - {op: job_status, want: {state: standby, has_error: false}}
    - {op: stop}
    - {op: job_status, want: {state: stopped, has_error: false}}

- name: stopped job runs until its attempt has ended
  steps:
    - {op: work, hold: true}
    - {op: schedule, name: $t, every: 7776000, ttl: 3600}
    - {op: starts, at_least: 1}
    - {op: stop, background: true}
    - {op: pause, after: 0.3}
    - {op: job_status, want: {state: running}}
    - {op: work, fail: true}
    - {op: await_stop}
    - {op: job_status, want: {state: stopped, has_error: true}}

- name: last error stays until an attempt succeeds
  idle: true
  steps:
    - {op: work, hold: true}
    - {op: schedule, name: $t, every: 7776000, ttl: 3600, retry_delay: 0.1}
    - {op: starts, at_least: 1}
    - {op: fault, kind: never_due, path: /due}
    - {op: work, fail: true}
    - {op: asks, name: $t, at_least: 3}
    - {op: job_status, want: {state: failing, has_error: true}}
    - {op: work, hold: true}
    - {op: fault}
    - {op: job_status, want: {state: running, has_error: true}}
    - {op: work, hold: false}
    - {op: job_status, want: {state: standby, has_error: false}}

# The runner stands in for the other replica.
- name: success of another replica ends the failure
  idle: true
  steps:
    - {op: work, hold: true}
    - {op: schedule, name: $t, every: 7776000, ttl: 3600, retry_delay: 0.1}
    - {op: starts, at_least: 1}
    - {op: fault, kind: never_due, path: /due}
    - {op: work, fail: true}
    - {op: claim, name: $t, every: 7776000, key: "{key}", wait: 60, want: {status: claimed, attempt: 2}}
    - {op: fault, kind: never_due, path: /due}
    - {op: asks, name: $t, at_least: 3}
    - {op: job_status, want: {state: failing}}
    - {op: complete, name: $t, key: "{key}"}
    - {op: job_status, want: {state: standby, has_error: true}}
    - {op: sent, method: GET, path: $t, at_least: 0, at_most: 0} # the answers to its questions are enough

- name: idle job fails until a request is accepted
  each: [reset, forbidden]
  idle: true
  timed: true
  client: {retry_timeout: 2}
  steps:
    - {op: fault, kind: never_due, path: /due}
    - {op: schedule, name: $t, every: 7776000}
    - {op: asks, name: $t, at_least: 2}
    - {op: job_status, want: {state: standby, has_error: false}}
    - {op: fault, kind: "{each}"}
    - {op: job_status, want: {state: failing, has_error: true}}
    - {op: fault, kind: never_due, path: /due}
    - {op: job_status, want: {state: standby, has_error: true}}

- name: leader leads until its function has ended
  steps:
    - {op: work, hold: true}
    - {op: lead, name: $e, ttl: 3600}
    - {op: journal, lines: [a begin]}
    - {op: lead, name: $e, ttl: 3600, replica: b}
    - {op: state, name: $e, want: {queue_length: 1}}
    - {op: job_status, want: {state: leading, has_error: false}}
    - {op: job_status, replica: b, want: {state: standby, has_error: false}}
    - {op: stop, background: true}
    - {op: journal, lines: [a begin, a stop]}
    - {op: job_status, want: {state: leading}}
    - {op: journal, finish: true, lines: [a begin, a stop, a end, b begin]}
    - {op: await_stop}
    - {op: job_status, want: {state: stopped, has_error: false}}
    - {op: job_status, replica: b, want: {state: leading}}

- name: leader leads in an outage until its lease lapses
  idle: true
  timed: true
  expires: true
  steps:
    - {op: work, hold: true}
    - {op: lead, name: $e, ttl: 6}
    - {op: journal, lines: [a begin]}
    - {op: fault, kind: no_leader}
    - {op: responded, method: POST, path: $e/renew, status: 503}
    - {op: job_status, want: {state: leading}}
    - {op: journal, lines: [a begin, a stop]}
    - {op: job_status, want: {state: running}}

# Only the renewals fail, and the next campaign has not ended, so no other error explains the state.
- name: expired leader fails until its next term
  idle: true
  timed: true
  expires: true
  client: {record_log: true}
  steps:
    - {op: work, hold: true}
    - {op: lead, name: $e, ttl: 4}
    - {op: journal, lines: [a begin]}
    - {op: fault, kind: no_leader, path: /renew}
    - {op: journal, lines: [a begin, a stop]}
    - {op: fault, kind: hold, method: POST, path: $e, times: 1}
    - {op: journal, finish: true, lines: [a begin, a stop, a end]}
    - {op: job_status, want: {state: failing, has_error: true}, says: [lost]}
    - {op: fault_over}
    - {op: logged, name: $e, at_least: 1, want: {levels: [warning]}}
    - {op: resume}
    - {op: job_status, want: {state: leading, has_error: true}}

- name: expiry is a failure although the function then releases
  idle: true
  timed: true
  expires: true
  steps:
    - {op: work, hold: true}
    - {op: lead, name: $e, ttl: 4}
    - {op: journal, lines: [a begin]}
    - {op: fault, kind: no_leader, path: /renew}
    - {op: journal, lines: [a begin, a stop]}
    - {op: release, lease: a, want: lost}
    - {op: rival, name: $e, wait: 60}
    - {op: journal, finish: true, lines: [a begin, a stop, a end]}
    - {op: job_status, want: {has_error: true}, says: [lost]}

- name: return at the maximum holding time is a normal end
  idle: true
  timed: true
  expires: true
  steps:
    - {op: work, hold: true}
    - {op: lead, name: $e, ttl: 4, max_hold: 1}
    - {op: journal, lines: [a begin, a stop]}
    - {op: rival, name: $e, wait: 60}
    - {op: journal, finish: true, lines: [a begin, a stop, a end]}
    - {op: job_status, want: {state: standby, has_error: false}}

# The function outlasts the TTL of the lease that it has released.
- name: return after a release is a normal end
  idle: true
  timed: true
  steps:
    - {op: work, hold: true}
    - {op: lead, name: $e, ttl: 4}
    - {op: journal, lines: [a begin]}
    - {op: release, lease: a}
    - {op: rival, name: $e}
    - {op: pause, after: 4}
    - {op: journal, finish: true, lines: [a begin, a stop, a end]}
    - {op: job_status, want: {state: standby, has_error: false}}

- name: return after a force-release is a normal end
  idle: true
  timed: true
  steps:
    - {op: work, hold: true}
    - {op: lead, name: $e, ttl: 4}
    - {op: journal, lines: [a begin]}
    - {op: break, name: $e, now: true}
    - {op: rival, name: $e}
    - {op: journal, lines: [a begin, a stop]}
    - {op: job_status, want: {state: running}}
    - {op: journal, finish: true, lines: [a begin, a stop, a end]}
    - {op: job_status, want: {state: standby, has_error: false}}

# The fault holds up the next campaign.
- name: failed leader fails until its next term
  each: [fail, return]
  idle: true
  timed: true
  steps:
    - {op: work, hold: true}
    - {op: lead, name: $e, ttl: 3600, ends: "{each}"}
    - {op: journal, lines: [a begin]}
    - {op: fault, kind: hold, method: POST, path: $e, times: 1}
    - {op: journal, finish: true, lines: [a begin, a end]}
    - {op: work, hold: true}
    - {op: fault_over}
    - {op: job_status, want: {state: failing, has_error: true}}
    - {op: resume}
    - {op: job_status, want: {state: leading, has_error: true}}

- name: failed leader is a standby once another leads
  idle: true
  steps:
    - {op: work, hold: true}
    - {op: lead, name: $e, ttl: 3600, ends: fail}
    - {op: journal, lines: [a begin]}
    - {op: lead, name: $e, ttl: 3600, replica: b}
    - {op: state, name: $e, want: {queue_length: 1}}
    - {op: journal, finish: true, lines: [a begin, a end, b begin]}
    - {op: job_status, want: {state: standby, has_error: true}, says: [broker is down]}

# By the third renewal, the client has read the response to one that followed the request.
- name: early return is a normal end if the lease was asked for
  idle: true
  timed: true
  client: {record_log: true}
  steps:
    - {op: work, hold: true}
    - {op: lead, name: $e, ttl: 4, ends: return}
    - {op: journal, lines: [a begin]}
    - {op: lead, name: $e, ttl: 3600, replica: b}
    - {op: state, name: $e, want: {queue_length: 1}}
    - {op: ask, name: $e}
    - {op: fault, path: /v1/renew, times: 3}
    - {op: fault_over}
    - {op: journal, finish: true, lines: [a begin, a end, b begin]}
    - {op: job_status, want: {state: standby, has_error: false}}
    - {op: logged, name: $e, want: {levels: []}}

- name: rejection after an outage at the start does not end the job
  each: [page_404, forbidden]
  idle: true
  timed: true
  servers: [down]
  client: {retry_timeout: 2}
  steps:
    - {op: lead, name: $e, ttl: 3600}
    - {op: job_status, want: {state: failing, has_error: true}}
    - {op: fault, kind: "{each}", method: POST, times: 1}
    - {op: come_up, after: 0}
    - {op: journal, lines: [a begin]}
    - {op: job_status, want: {state: leading, has_error: true}}
    - {op: stop}
    - {op: job_status, want: {state: stopped, has_error: false}}

- name: queued standby fails in an outage
  idle: true
  timed: true
  client: {retry_timeout: 2, record_log: true}
  steps:
    - {op: rival, name: $e}
    - {op: lead, name: $e, ttl: 3600}
    - {op: responded, method: POST, path: $e, status: 202}
    - {op: fault, kind: reset, disconnect: true}
    - {op: job_status, want: {state: failing, has_error: true}}
    - {op: logged, name: still trying, at_least: 1}
    - {op: fault}
    - {op: job_status, want: {state: standby, has_error: true}}
