# Takes part in TestRelay with curl, through the text API and the Terraform protocol in turn.
# The lock has a TTL. Each request goes to the next node.
nodes=("$@")
ttl=5
turn=0

say() { echo "$1" && read -r answer; }

# request sets reply, or fails unless the status is 200. It returns at most a second after $until.
request() { # request PATH [CURL OPTION…]
	nodes=("${nodes[@]:1}" "${nodes[0]}")
	reply=$(curl -sf --max-time $((until - SECONDS + 1)) "${@:2}" "http://${nodes[0]}:7333/$1")
}

# retry repeats a request until it succeeds, or fails when the lock may have expired.
retry() {
	while ((SECONDS < until)); do
		request "$@" && return
	done
	false
}

while say ready; do
	until=$((SECONDS + ttl - 2))
	if ((++turn % 2)); then
		request "getLock/relay/$ttl?timeout=2" && [ "$reply" != false ] || continue
		release=("releaseLock/relay/$reply")
	else
		run="{\"ID\": \"$$-$turn\"}"
		request "terraform/relay?ttl=$ttl&wait=2" -X LOCK -d "$run" || continue
		release=(terraform/relay -X UNLOCK -d "$run")
	fi
	while say in && [ "$answer" = stay ] && retry v1/locks/relay; do :; done
	say out
	retry "${release[@]}"
done
