# Three nodes of one cluster on http://127.0.0.1:7331, :7332 and :7333; any of them answers: docker compose up
#
# All three are on one machine: this survives the end of a process and an upgrade, and not that of the machine. For
# several machines see docs/operate/cluster.md. One server alone: compose.single.yaml.
name: doubledutch

x-node: &node
  image: doubledutch
  pull_policy: never # the service certs builds it
  command: [serve]
  restart: unless-stopped
  depends_on:
    certs:
      condition: service_completed_successfully
  # Longer than the server's own --shutdown-timeout.
  stop_grace_period: 15s
  mem_limit: 1g
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  ulimits:
    core: 0
    nofile: 65536

x-environment: &environment
  # The same on every node; what is read only at the first start does no harm later.
  DOUBLEDUTCH_CLUSTER: n1=n1:7334,n2=n2:7334,n3=n3:7334
  DOUBLEDUTCH_CLUSTER_LISTEN: 0.0.0.0:7334
  DOUBLEDUTCH_CLUSTER_CA: /certs/ca.pem
  # An empty value counts as not set. Set it, in the environment or in a file .env beside this one, before others than
  # you can reach the published ports.
  DOUBLEDUTCH_API_KEY: ${DOUBLEDUTCH_API_KEY:-}
  # Below mem_limit, so that the collector works harder before the kernel kills.
  GOMEMLIMIT: 900MiB

services:
  n1:
    <<: *node
    environment:
      <<: *environment
      DOUBLEDUTCH_NAME: n1
      DOUBLEDUTCH_CLUSTER_CERT: /certs/n1.pem
      DOUBLEDUTCH_CLUSTER_KEY: /certs/n1-key.pem
    ports: ["127.0.0.1:7330:80", "127.0.0.1:7331:80"]
    volumes: ["n1:/data", "certs:/certs:ro"]

  n2:
    <<: *node
    environment:
      <<: *environment
      DOUBLEDUTCH_NAME: n2
      DOUBLEDUTCH_CLUSTER_CERT: /certs/n2.pem
      DOUBLEDUTCH_CLUSTER_KEY: /certs/n2-key.pem
    ports: ["127.0.0.1:7332:80"]
    volumes: ["n2:/data", "certs:/certs:ro"]

  n3:
    <<: *node
    environment:
      <<: *environment
      DOUBLEDUTCH_NAME: n3
      DOUBLEDUTCH_CLUSTER_CERT: /certs/n3.pem
      DOUBLEDUTCH_CLUSTER_KEY: /certs/n3-key.pem
    ports: ["127.0.0.1:7333:80"]
    volumes: ["n3:/data", "certs:/certs:ro"]

  # Makes the authority once and the certificates anew at each `up`, and ends. The authority's key stays in the volume:
  # on one machine its keeper is the same as that of the nodes. Mounted at /data, a new volume belongs to the image's user.
  certs:
    image: doubledutch
    build: .
    command: [cluster, certs, /data, n1, n2, n3]
    restart: "no"
    healthcheck: {disable: true}
    network_mode: none
    volumes: ["certs:/data"]
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]

volumes:
  n1:
  n2:
  n3:
  certs:
