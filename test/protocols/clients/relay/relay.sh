# Takes turns by the original interface and by that of Terraform, with curl. The lock has a lifetime. Each request goes to the next node.
nodes=("$@")
lifetime=5
turn=0

say() { echo "$1" && read -r answer; }

# ask sets reply, or fails unless the status is 200. It takes no longer than a second after until.
ask() { # ask PATH [CURL OPTION…]
	nodes=("${nodes[@]:1}" "${nodes[0]}")
	reply=$(curl -sf --max-time $((until - SECONDS + 1)) "${@:2}" "http://${nodes[0]}:7333/$1")
}

# insist asks until there is an answer, or fails when the lock may have ended.
insist() {
	while ((SECONDS < until)); do
		ask "$@" && return
	done
	false
}

while say ready; do
	until=$((SECONDS + lifetime - 2))
	if ((++turn % 2)); then
		ask "getLock/relay/$lifetime?timeout=2" && [ "$reply" != false ] || continue
		release=("releaseLock/relay/$reply")
	else
		run="{\"ID\": \"$$-$turn\"}"
		ask "terraform/relay?ttl=$lifetime&wait=2" -X LOCK -d "$run" || continue
		release=(terraform/relay -X UNLOCK -d "$run")
	fi
	while say in && [ "$answer" = stay ] && insist v1/locks/relay; do :; done
	say out
	insist "${release[@]}"
done
