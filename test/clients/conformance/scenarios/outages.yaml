# How long a call takes, and what it reports, when a server is unreachable or unusable.
# A try needs "within", because an explicit retry timeout would make it wait.

- name: try fails at once
  servers: [down, down, down]
  timed: true
  steps:
    - {op: acquire, lock: $a, want: unavailable, says: ["{address}"], within: 0}

- name: try honours an explicit retry timeout
  servers: [down]
  client: {retry_timeout: 60}
  steps:
    - {op: acquire, lock: $a, lease: l, background: true}
    - {op: come_up, after: 1}
    - {op: await, lease: l}

- name: wait bounds an outage
  servers: [down]
  client: {retry_timeout: 3600}
  steps:
    - {op: acquire, lock: $a, wait: 1, want: unavailable, says: ["{address}"]}

- name: wait survives an outage
  servers: [down]
  steps:
    - {op: acquire, lock: $a, wait: 60, lease: l, background: true}
    - {op: come_up, after: 0.5}
    - {op: await, lease: l}

- name: failover from a server that is down
  servers: [down, healthy]
  timed: true
  steps:
    - {op: acquire, lock: $a, within: 0}
    - {op: acquire, lock: $a, want: held, within: 0}
    - {op: acquire, lock: $b, wait: 2, within: 0}

- name: failover from a server without a leader
  servers: [no_leader, healthy]
  timed: true
  steps:
    - {op: acquire, lock: $a, within: 0}

- name: failover from a silent server
  servers: [silent, healthy]
  timed: true
  steps:
    - {op: acquire, lock: $a, within: 3}

- name: silent server
  servers: [silent]
  client: {try_timeout: 1}
  timed: true
  steps:
    - {op: acquire, lock: $a, want: unknown, says: ["{address}"], within: 1}

- name: wait bounds the silence of a server
  servers: [silent]
  client: {try_timeout: 1, retry_timeout: 3600}
  timed: true
  steps:
    - {op: acquire, lock: $a, wait: 1, want: unknown, says: ["{address}"]}

- name: server without a leader
  servers: [no_leader]
  client: {try_timeout: 2}
  timed: true
  steps:
    # An attempt that is in flight when the time is up makes the outcome unknown.
    - {op: acquire, lock: $a, want: unavailable|unknown, says: [There is no leader], within: 2}

- name: wait bounds the lack of a leader
  servers: [no_leader]
  client: {try_timeout: 2, retry_timeout: 3600}
  timed: true
  steps:
    - {op: acquire, lock: $a, wait: 1, want: unavailable|unknown, says: [There is no leader]}

- name: https address of an http server
  servers: [https+healthy]
  timed: true
  steps:
    # An HTTP library may not tell a connection that broke during the TLS handshake from one that
    # broke later, and the outcome is then unknown.
    - {op: acquire, lock: $a, want: unavailable|unknown, says: [HTTPS, "http://{address}"], within: 0}

- name: wait at the https address of an http server
  servers: [https+healthy]
  client: {try_timeout: 3600, retry_timeout: 3600}
  steps:
    - {op: acquire, lock: $a, wait: 3600, want: unavailable|unknown, says: [HTTPS, "http://{address}"]}

- name: http address of an https server
  servers: [https_only]
  client: {try_timeout: 3600, retry_timeout: 3600}
  steps:
    - {op: acquire, lock: $a, wait: 3600, want: rejected, says: ["https://{address}"]}

- name: server that speaks only HTTP2
  servers: [http2_only]
  client: {try_timeout: 2}
  timed: true
  steps:
    - {op: acquire, lock: $a, want: unavailable|unknown, says: [HTTP/2], within: 2}
