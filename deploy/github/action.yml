# docs/operate/oidc.md says how jobs use this.
name: Run with a lock of DoubleDutch
description: Jobs of all repositories that name the same lock take turns
inputs:
  lock: {description: The name of the lock, required: true}
  run: {description: What bash runs while the job has the lock, required: true}
  server: {description: Address of the server, required: true}
  wait: {description: How long to wait for the lock, default: forever}
  ttl: {description: How long others wait if the runner dies, default: 1m}
  audience: {description: The audience that the server expects in tokens, default: doubledutch}
  version: {description: The version of doubledutch to install if there is none, default: latest}
runs:
  using: composite
  steps:
    - shell: bash
      env:
        WITH_LOCK_NAME: ${{ inputs.lock }}
        WITH_LOCK_COMMANDS: ${{ inputs.run }}
        DOUBLEDUTCH_SERVER: ${{ inputs.server }}
        WITH_LOCK_WAIT: ${{ inputs.wait }}
        WITH_LOCK_TTL: ${{ inputs.ttl }}
        WITH_LOCK_AUDIENCE: ${{ inputs.audience }}
        WITH_LOCK_VERSION: ${{ inputs.version }}
      run: |
        if [ -z "${ACTIONS_ID_TOKEN_REQUEST_URL:-}" ]; then
          echo 'This job may not prove who it is: give it "permissions: {id-token: write}".' >&2
          exit 1
        fi
        if ! command -v doubledutch >/dev/null; then
          "$GITHUB_ACTION_PATH/../install.sh" "$WITH_LOCK_VERSION" "$RUNNER_TEMP/doubledutch"
          PATH=$RUNNER_TEMP/doubledutch:$PATH
        fi
        export DOUBLEDUTCH_API_KEY_FILE=$(mktemp)
        login() (
          umask 077
          curl -sSf -H "Authorization: Bearer $ACTIONS_ID_TOKEN_REQUEST_TOKEN" "$ACTIONS_ID_TOKEN_REQUEST_URL&audience=$WITH_LOCK_AUDIENCE" | jq -r '.value // empty' >"$1.new"
          [ -s "$1.new" ] && mv "$1.new" "$1" # else the old one counts
        )
        login "$DOUBLEDUTCH_API_KEY_FILE"
        # A token lasts for five minutes.
        while sleep 120; do login "$DOUBLEDUTCH_API_KEY_FILE" || true; done >/dev/null 2>&1 &
        trap "kill $!; rm -f $DOUBLEDUTCH_API_KEY_FILE" EXIT
        doubledutch run --verbose --wait "$WITH_LOCK_WAIT" --ttl "$WITH_LOCK_TTL" "$WITH_LOCK_NAME" -- bash --noprofile --norc -eo pipefail -c "$WITH_LOCK_COMMANDS"
