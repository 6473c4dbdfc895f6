# Traefik in front of a three-node cluster. See "Reverse proxies" in docs/operate/server.md.
# The nodes' certificates must be valid for locks.example.com ("cluster certs --host").
#
# This is dynamic configuration for the file provider. Give your copy another name, because Traefik
# reads a traefik.yaml in its working directory or in /etc/traefik as its static configuration.
#
#     traefik --entryPoints.websecure.address=:443 --providers.file.filename=locks.yaml
#
# Leave the access log off and add no retry middleware. The entry point must accept encoded
# characters such as %2F in paths (http.encodedCharacters).
http:
  routers:
    locks:
      rule: Host(`locks.example.com`)
      entryPoints: [websecure]
      service: nodes
      tls: {}
  services:
    nodes:
      loadBalancer:
        serversTransport: nodes
        healthCheck: {path: /readyz, interval: 1s, timeout: 1s}
        servers:
          - url: https://10.0.0.1:7333
          - url: https://10.0.0.2:7333
          - url: https://10.0.0.3:7333
  serversTransports:
    nodes:
      serverName: locks.example.com
      rootCAs: [/etc/doubledutch/ca.pem]
      disableHTTP2: true
tls:
  certificates:
    - certFile: /etc/doubledutch/proxy.pem
      keyFile: /etc/doubledutch/proxy.pem.key
