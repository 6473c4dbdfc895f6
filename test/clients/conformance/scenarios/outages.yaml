# How long a call takes, and what it reports, when a server is unreachable or unusable.

- name: try fails at once
  servers: [down, down, down]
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
  steps:
    - {op: acquire, lock: $a, wait: 1, want: unavailable, says: ["{address}"], within: 1}

- name: wait survives an outage
  servers: [down]
  steps:
    - {op: acquire, lock: $a, wait: 60, lease: l, background: true}
    - {op: come_up, after: 0.5}
    - {op: await, lease: l}

- name: failover from a server that is down
  servers: [down, healthy]
  steps:
    - {op: acquire, lock: $a, within: 0}
    - {op: acquire, lock: $a, want: held, within: 0}
    - {op: acquire, lock: $b, wait: 2, within: 0}

- name: failover from a server without a leader
  servers: [no_leader, healthy]
  steps:
    - {op: acquire, lock: $a, within: 0}

- name: failover from a silent server
  servers: [silent, healthy]
  steps:
    - {op: acquire, lock: $a, within: 3}

- name: silent server
  servers: [silent]
  client: {try_timeout: 1}
  steps:
    - {op: acquire, lock: $a, want: unknown, says: ["{address}"], within: 1}
    - {op: acquire, lock: $a, wait: 1, want: unknown, says: ["{address}"], within: 2}

- name: server without a leader
  servers: [no_leader]
  client: {try_timeout: 2}
  steps:
    # An attempt that is in flight when the time is up makes the outcome unknown.
    - {op: acquire, lock: $a, want: unavailable|unknown, says: [There is no leader], within: 2}
    - {op: acquire, lock: $a, wait: 1, want: unavailable|unknown, says: [There is no leader], within: 2}

- name: https address of an http server
  servers: [https+healthy]
  steps:
    # An HTTP library may not tell a connection that broke during the TLS handshake from one that
    # broke later, and the outcome is then unknown.
    - {op: acquire, lock: $a, want: unavailable|unknown, says: [HTTPS, "http://{address}"], within: 0}
    - {op: acquire, lock: $a, wait: 60, want: unavailable|unknown, says: [HTTPS, "http://{address}"], within: 0}

- name: http address of an https server
  servers: [https_only]
  steps:
    - {op: acquire, lock: $a, wait: 60, want: rejected, says: ["https://{address}"], within: 0}

- name: server that speaks only HTTP2
  servers: [http2_only]
  client: {try_timeout: 2}
  steps:
    - {op: acquire, lock: $a, want: unavailable|unknown, says: [HTTP/2], within: 2}
