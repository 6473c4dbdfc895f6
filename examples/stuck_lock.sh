#!/usr/bin/env bash
# Walks through an incident: a nightly job hangs while it holds a lock, and other workers queue up.
# An operator finds the holder, asks it to release, force-releases the lock and reviews the history.
#
# Environment: DOUBLEDUTCH_SERVER (default http://127.0.0.1:7333), BIN (the binary, default
# doubledutch) and LOCK (the lock name, by default a new one).
set -euo pipefail

BIN=${BIN:-doubledutch}
LOCK=${LOCK:-nightly-$$}
work=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null || true; rm -rf "$work"' EXIT

say() { printf '\n# %s\n' "$*"; }
run() { printf '$ doubledutch %s\n' "$*"; "$BIN" "$@"; }

# queue OWNER starts a waiter in the background, and returns once it is in the queue.
queue() {
  local before
  before=$(queued)
  "$BIN" acquire "$LOCK" --owner "$1" --ttl 10m --wait 5m >"$work/$1" 2>"$work/$1.log" &
  until [ "$(queued)" -gt "$before" ]; do sleep 0.05; done
}
queued() { "$BIN" show --json "$LOCK" | grep -o '"queue_length": [0-9]*' | grep -o '[0-9]*$'; }

# granted OWNER waits up to a minute for that waiter to acquire the lock.
granted() {
  local i
  for i in $(seq 600); do
    [ -s "$work/$1" ] && return
    sleep 0.1
  done
  echo "$1 did not get the lock" >&2
  return 1
}

say "worker-3 acquires the lock, starts the job and hangs."
"$BIN" acquire "$LOCK" --owner worker-3 --metadata "nightly run" --ttl 8h >"$work/worker-3"
queue worker-7
queue worker-8

say "Find the holder and the waiters."
run show "$LOCK"

say "Ask the holder to release. A healthy holder sees the request when it renews."
run ask "$LOCK" --owner ops --reason "the backup needs to start" --within 30s
run renew "$LOCK" "$(cat "$work/worker-3")" | sed "s/$(cat "$work/worker-3")/KEY/"
asked_at=$(date -u +%FT%T.%NZ)

say "worker-3 does not release the lock. Shut down its host, then force-release the lock at once."
run break "$LOCK" --holder worker-3 --now --by ops --reason "worker-3 hung, host shut down" --yes
granted worker-7
echo "worker-7 has the lock."

say "If worker-3 comes back, its renewal fails with the reason."
"$BIN" renew "$LOCK" - <"$work/worker-3" 2>&1 || echo "(exit code $?)"

say "worker-7 finishes and hands the lock over to worker-9, ahead of worker-8."
queue worker-9
run handover "$LOCK" --to worker-9 --key-file "$work/worker-7"
granted worker-9

say "Review who held the lock, and how each lease ended."
run history "$LOCK"

say "Find who held the lock when the backup was due."
run history "$LOCK" --at "$asked_at"

"$BIN" release "$LOCK" - <"$work/worker-9" >/dev/null
granted worker-8
"$BIN" release "$LOCK" - <"$work/worker-8" >/dev/null
