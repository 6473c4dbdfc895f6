# Makes Traefik verify each request's fencing token with DoubleDutch. The lock is named "reports".
# See docs/concepts/fencing.md.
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
