# A CA file and a host name mean the same in every client.

- name: issuing CA without its root
  routes: [http2]
  trusts: issuer
  steps:
    - {op: acquire, lock: $a, ttl: 3600}

- name: another issuing CA of the same root
  routes: [http2]
  trusts: other_issuer
  steps:
    - {op: acquire, lock: $a, want: unavailable|rejected, says: [certificate]}

- name: final dot
  routes: [http2-proxy]
  host: locks.test.
  steps:
    - {op: acquire, lock: $a, ttl: 3600}
