# A client of several independent servers: see docs/reference/text-api.md.
SERVERS="http://127.0.0.1:7331 http://127.0.0.1:7332 http://127.0.0.1:7333"

# Prints the server and the key, or "false" if somebody has the lock there.
get_lock() {
  for server in $SERVERS; do
    key=$(curl -sf --max-time 5 "$server/getLock/$1/${2:-30}") || continue   # down: the next one
    [ "$key" = false ] && echo false || echo "$server $key"
    return
  done
  echo "no server answers" >&2
  return 1
}

# Prints "released", or "false".
release_lock() { curl -sf --max-time 5 "$2/releaseLock/$1/$3" || echo false; }
