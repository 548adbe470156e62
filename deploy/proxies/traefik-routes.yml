# For Traefik's file provider. It serves gRPC, REST and server-sent events on one port. Start Traefik with
#   --entryPoints.regatta.address=:443
#   --entryPoints.regatta.transport.respondingTimeouts.readTimeout=0
#   --entryPoints.regatta.http.sanitizePath=false
#   --entryPoints.regatta.http.encodeQuerySemicolons=true
#   --providers.file.filename=/etc/regatta/proxy/traefik-routes.yml
# URLs contain keys. By default, Traefik would turn the key a//b into a/b, and ; in a query into &.

http:
  routers:
    regatta:
      # Never add the retry middleware: Traefik could send a write to a second node.
      entryPoints: [regatta]
      rule: PathPrefix(`/`)
      service: regatta
      tls: {}
  services:
    regatta:
      loadBalancer:
        serversTransport: regatta
        servers:
          - url: https://kv1.example.com:8443
          - url: https://kv2.example.com:8443
          - url: https://kv3.example.com:8443
        # A node responds to this GET with 405, even without credentials.
        healthCheck: {path: /v1/kv/range, status: 405, interval: 2s, timeout: 2s}
  serversTransports:
    regatta:
      serverName: kv.example.com
      rootCAs: [/etc/regatta/proxy/ca.crt]
      forwardingTimeouts: {dialTimeout: 3s}

tls:
  stores:
    default:
      defaultCertificate:
        certFile: /etc/regatta/proxy/server.crt
        keyFile: /etc/regatta/proxy/server.key
