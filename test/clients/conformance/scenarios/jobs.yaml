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
