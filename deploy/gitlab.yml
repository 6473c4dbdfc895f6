# docs/operate/oidc.md says how pipelines use this.
spec:
  inputs:
    job: {description: The name of the job}
    lock: {description: The name of the lock}
    script: {description: What the shell runs while the job has the lock}
    server: {description: Address of the server}
    stage: {default: deploy}
    wait: {description: How long to wait for the lock, default: forever}
    ttl: {description: How long others wait if the runner dies, default: 1m}
    timeout: {description: How long the job may take and its token lasts, default: 1h}
    audience: {description: The audience that the server expects in tokens, default: doubledutch}
    version: {description: The version of doubledutch to install if there is none, default: latest}
---
"$[[ inputs.job ]]":
  stage: $[[ inputs.stage ]]
  timeout: $[[ inputs.timeout ]]
  id_tokens:
    DOUBLEDUTCH_API_KEY: {aud: "$[[ inputs.audience ]]"}
  variables:
    DOUBLEDUTCH_SERVER: $[[ inputs.server ]]
    WITH_LOCK_NAME: $[[ inputs.lock ]]
    WITH_LOCK_WAIT: $[[ inputs.wait ]]
    WITH_LOCK_TTL: $[[ inputs.ttl ]]
    WITH_LOCK_VERSION: $[[ inputs.version ]]
    WITH_LOCK_COMMANDS: {value: $[[ inputs.script ]], expand: false}
  script:
    - |
      if ! command -v doubledutch >/dev/null; then
        curl -sSfL https://raw.githubusercontent.com/doubledutch-lock/doubledutch/main/deploy/install.sh | sh -s "$WITH_LOCK_VERSION" /tmp/doubledutch
        PATH=/tmp/doubledutch:$PATH
      fi
      doubledutch run --verbose --wait "$WITH_LOCK_WAIT" --ttl "$WITH_LOCK_TTL" "$WITH_LOCK_NAME" -- sh -e -c "$WITH_LOCK_COMMANDS"
