# The states of jobs that take long to reach. job_states.yaml has the others.

# In a process of its own, the job is the only one that can log an outage.
- name: queued standby fails in an outage with the default timeouts
  each: [reset, silent]
  idle: true
  servers: [healthy]
  client: {record_log: true}
  steps:
    - {op: rival, name: $e}
    - {op: lead, name: $e, ttl: 3600, own_process: true}
    - {op: responded, method: POST, path: $e, status: 202}
    - {op: fault, kind: "{each}", disconnect: true}
    - {op: job_status, want: {state: failing, has_error: true}}
    - {op: logged, name: still trying, at_least: 1}
    - {op: fault, disconnect: true}
    - {op: job_status, want: {state: standby, has_error: true}}

- name: former leader fails until the outage ends
  idle: true
  timed: true
  expires: true
  client: {retry_timeout: 2}
  steps:
    - {op: lead, name: $e, ttl: 4}
    - {op: journal, lines: [a begin]}
    - {op: fault, kind: reset}
    - {op: journal, lines: [a begin, a stop, a end]}
    - {op: job_status, want: {state: failing, has_error: true}}
    - {op: fault}
    - {op: job_status, want: {state: leading, has_error: true}}

- name: rejected campaign fails until one is accepted
  idle: true
  steps:
    - {op: lead, name: $e, ttl: 3600}
    - {op: journal, lines: [a begin]}
    - {op: fault, kind: forbidden, method: POST, path: $e}
    - {op: release, lease: a}
    - {op: job_status, want: {state: failing}, says: [lacks a permission]}
    - {op: rival, name: $e}
    - {op: fault}
    - {op: job_status, want: {state: standby}, says: [lacks a permission]}

- name: run without attempts left keeps the job failing
  idle: true
  steps:
    - {op: work, fail: true}
    - {op: schedule, name: $t, every: 7776000, max_attempts: 1}
    - {op: task_state, name: $t, want: {status: failed}}
    - {op: asks, name: $t, at_least: 3}
    - {op: job_status, want: {state: failing, has_error: true}}
