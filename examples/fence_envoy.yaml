# Makes Envoy verify each request's fencing token with DoubleDutch. The lock is named "reports".
# See docs/concepts/fencing.md.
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
            - key: lock-name
              value: reports
  - name: envoy.filters.http.router
    typed_config:
      "@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router
