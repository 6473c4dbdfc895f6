# Best-effort locking with independent servers, which every client tries in the same order.
#
# This is NOT mutual exclusion: if two clients disagree about which servers are reachable, both get
# the lock. Choosing a server by hashing the lock name has the same flaw. Use this only where
# duplicate work is harmless, and run a cluster otherwise. See docs/reference/text-api.md.
SERVERS="http://127.0.0.1:7331 http://127.0.0.1:7332 http://127.0.0.1:7333"

# Prints the server and the lock key, or "false" if the lock is held on that server.
get_lock() {
  for server in $SERVERS; do
    key=$(curl -sf --max-time 5 "$server/getLock/$1/${2:-30}") || continue   # try the next server
    [ "$key" = false ] && echo false || echo "$server $key"
    return
  done
  echo "no server is reachable" >&2
  return 1
}

# Prints "released", or "false".
release_lock() { curl -sf --max-time 5 "$2/releaseLock/$1/$3" || echo false; }
