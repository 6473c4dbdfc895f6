# Makes Envoy verify each request's fencing token with DoubleDutch. The lock is named "reports".
# See docs/concepts/fencing.md.
#
# Envoy passes on the client's Host header, so allow that host with the server's --allowed-host.
http_filters:
  - name: envoy.filters.http.ext_authz
    typed_config:
      "@type": type.googleapis.com/envoy.extensions.filters.http.ext_authz.v3.ExtAuthz
      failure_mode_allow: false
      allowed_headers:
        patterns:
          - exact: lock-token
            ignore_case: true
      http_service:
        server_uri:
          uri: http://127.0.0.1:7333
          cluster: doubledutch
          timeout: 2s
        path_prefix: /v1/forward-auth
        authorization_request:
          headers_to_add:
            # Envoy appends the request's path to path_prefix, so the lock name must go into this
            # header. It replaces any value from the client.
            - key: lock-name
              value: reports
            # If DoubleDutch requires an API key:
            # - key: authorization
            #   value: Bearer KEY
  - name: envoy.filters.http.router
    typed_config:
      "@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router
