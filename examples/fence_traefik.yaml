# Traefik asks DoubleDutch whether the fencing token of a request is still good: see docs/concepts/fencing.md. reports is the name of the lock.
http:
  middlewares:
    fence:
      forwardAuth:
        address: http://127.0.0.1:7333/v1/forward-auth?name=reports
        authRequestHeaders:
          - Lock-Token
  routers:
    reports:
      rule: PathPrefix(`/`)
      service: reports
      middlewares:
        - fence
  services:
    reports:
      loadBalancer:
        servers:
          - url: http://127.0.0.1:8081
