# Jobs that run by themselves, up to their first attempt. slow_jobs.yaml has the scenarios that must wait for
# a job's next question. A job with a period of 90 days is due at once, and then not during the scenario.

- name: bad expression is rejected
  each: ["61 * * * *", "0 0 30 2 *"]
  steps:
    - {op: schedule, name: $t, cron: "{each}", want: rejected}

- name: bad TTL is rejected
  steps:
    - {op: schedule, name: $t, every: 7776000, ttl: 999999999, want: rejected}

- name: missing schedule is rejected
  steps:
    - {op: schedule, name: $t, want: rejected, says: [schedule]}
    - {op: requests, want: {sent: []}}

- name: missing permission is rejected
  steps:
    - {op: fault, kind: forbidden}
    - {op: schedule, name: $t, every: 7776000, want: rejected}

- name: old server is rejected
  steps:
    - {op: fault, kind: no_route, path: /due}
    - {op: schedule, name: $t, every: 7776000, want: rejected, says: [too old]}

- name: repeated name is rejected
  steps:
    - {op: schedule, name: $t, every: 7776000}
    - {op: starts, at_least: 1}
    - {op: schedule, name: $t, every: 7776000, want: rejected, says: [already]}

- name: stopping waits for the attempt
  timed: true
  steps:
    - {op: work, hold: true}
    - {op: schedule, name: $t, every: 7776000, ttl: 3600}
    - {op: starts, at_least: 1}
    - {op: stop, background: true}
    - {op: pause, after: 0.3}
    - {op: job_state, want: {ended: false}}
    - {op: work, hold: false}
    - {op: await_stop}
    - {op: task_state, name: $t, want: {status: done, attempt: 1}}

# The server has counted the attempt by then, and the run has no other.
- name: stopping does not abandon a claim in flight
  timed: true
  steps:
    - {op: fault, kind: hold_response, method: POST, path: $t, times: 1}
    - {op: schedule, name: $t, every: 7776000, ttl: 3600, max_attempts: 1}
    - {op: task_state, name: $t, want: {status: running}}
    - {op: stop, background: true}
    - {op: pause, after: 0.3}
    - {op: resume}
    - {op: await_stop}
    - {op: task_state, name: $t, want: {status: done, attempt: 1}}

- name: stopping an idle job is immediate
  steps:
    - {op: fault, kind: ask_in_an_hour, path: /due}
    - {op: schedule, name: $t, every: 7776000}
    - {op: responded, method: POST, path: /due, status: 200, at_most: 1}
    - {op: stop}
    - {op: starts, at_most: 0}

- name: first description is logged once
  client: {record_log: true}
  steps:
    - {op: fault, kind: never_due, path: /due}
    - {op: schedule, name: $plain, cron: "0 9 * * *", replica: a}
    - {op: asks, name: $plain, at_least: 3}
    - {op: logged, name: $plain, replica: a, want: {levels: [ordinary]}, says: [is scheduled, "09:00 UTC"]}

    - {op: schedule, name: $quartz, cron: "0 9 ? * 2-6", replica: b}
    - {op: asks, name: $quartz, at_least: 3}
    - {op: logged, name: $quartz, replica: b, want: {levels: [warning]}, says: [is scheduled, mon-fri, "09:00 UTC"]}

    # An older server sends no description, and its upgrade does not bring a late line.
    - {op: fault, kind: never_due_undescribed, path: /due}
    - {op: schedule, name: $old, cron: "0 9 ? * 2-6", replica: c}
    - {op: asks, name: $old, at_least: 3}
    - {op: fault, kind: never_due, path: /due}
    - {op: asks, name: $old, at_least: 3}
    - {op: logged, name: $old, replica: c, want: {levels: []}}
