# The client connects to 127.0.0.1:{port}, and the server requires an API key.

- name: API key is sent to another spelling of the loopback address
  env: ["DOUBLEDUTCH_SERVER=http://localhost:{port}", "DOUBLEDUTCH_API_KEY={api_key}"]
  steps:
    - {op: acquire, lock: $a}

- name: API key is withheld from other servers
  env: ["DOUBLEDUTCH_SERVER={server}", "DOUBLEDUTCH_API_KEY={api_key}"]
  steps:
    - {op: acquire, lock: $a, want: rejected, says: [DOUBLEDUTCH_API_KEY, DOUBLEDUTCH_SERVER]}
