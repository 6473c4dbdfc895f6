# Serves clients without TLS, and needs no Secret doubledutch-tls. API keys, access tokens and lock
# keys then cross the network unencrypted, so enable it only if something else encrypts the traffic,
# such as a service mesh.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - target: {kind: StatefulSet, name: doubledutch}
    patch: |
      - {op: test, path: /spec/template/spec/containers/0/args/14, value: --tls-key=/tls/tls.key}
      - {op: remove, path: /spec/template/spec/containers/0/args/14}
      - {op: test, path: /spec/template/spec/containers/0/args/13, value: --tls-cert=/tls/tls.crt}
      - {op: remove, path: /spec/template/spec/containers/0/args/13}
  - patch: |
      apiVersion: apps/v1
      kind: StatefulSet
      metadata: {name: doubledutch}
      spec:
        template:
          spec:
            containers:
              - name: doubledutch
                env:
                  - {name: DOUBLEDUTCH_INSECURE, value: "true"}
                  - {name: DOUBLEDUTCH_SERVER, value: "http://127.0.0.1:7333"}
                  - {name: DOUBLEDUTCH_TLS_SERVER_CERT, $patch: delete}
                volumeMounts:
                  - {mountPath: /tls, $patch: delete}
            volumes:
              - {name: tls, $patch: delete}
