#!/usr/bin/env bash
# Runs compose.yaml with the built image, acquires a lock through one node, replaces the nodes with
# the manual's loop, and releases the lock through another node. The test runs it in its own
# namespaces, to isolate its bridges, firewall rules and mounts. $1 is a scratch directory; the
# remaining arguments are podman and its flags.
set -euo pipefail
dir=$1 podman=("${@:2}")
export CONTAINERS_CONF=$dir/containers.conf DOCKER_HOST=unix://$dir/socket
# Match Docker: port 80 needs no privilege, and containers resolve each other's names.
cat >"$CONTAINERS_CONF" <<END
[containers]
default_sysctls = ["net.ipv4.ip_unprivileged_port_start=0"]
default_ulimits = ["nofile=4096:4096", "nproc=4096:4096"]
[network]
network_backend = "netavark"
network_config_dir = "$dir/networks"
END
# Debian's docker-compose does not support "name:", and ulimits cannot exceed the host's.
sed -E -e '/^name:/d' -e 's/^( *)nofile: .*/\1nofile: 4096\n\1nproc: 4096/' compose.yaml >"$dir/compose.yaml"
compose() { docker-compose --project-name dd --project-directory . --file "$dir/compose.yaml" "$@"; }
until_true() {
	for _ in {1..300}; do
		if "$@"; then return; fi
		sleep 0.2
	done
	echo "not within a minute: $*"
	compose logs --tail 20
	exit 1
}
all_there() { [ "$("${podman[@]}" exec dd_n1_1 /bin/doubledutch cluster status | grep -c ' ok ')" = 3 ]; }

ip link set lo up
# Podman records its DNS server here regardless of its flags. It would otherwise reuse another run's
# server, which these containers cannot reach.
mkdir -p /run/containers
mount -t tmpfs tmpfs /run/containers
"${podman[@]}" system service --time 0 "$DOCKER_HOST" &
# Always stop the service, because the test waits for every process that holds its output open.
trap 'code=$?; compose down --volumes --timeout 15 || code=$?; kill %1; exit $code' EXIT
until_true test -S "$dir/socket"
up() { compose up --detach 2>&1 | tee "$dir/up"; }
until up; do # Podman before 4.4 fails now and then if a container ends at once, as certs does
	grep '/cgroup: no such process' "$dir/up"
done
for port in 7330 7331 7332; do
	until_true curl -fs -o /dev/null "http://127.0.0.1:$port/readyz"
done
until_true all_there
key=$(curl -fsS http://127.0.0.1:7330/getLock/x/3600)
[ "$(curl -fsS http://127.0.0.1:7331/getLock/x)" = false ]

# The image is already built. A changed setting makes Compose replace the nodes, as a new image does.
docker() { [ "$2" = build ] || compose "${@:2}"; }
export DOUBLEDUTCH_METRICS_PREFIX=web/
eval "$(sed -n '/^<!-- compose-upgrade -->$/,/^)$/p' docs/operate/upgrades.md | tail -n +3)"
for port in 7331 7332 7333; do
	[[ $(curl -fsS "http://127.0.0.1:$port/metrics") == *'prefix="web/"'* ]]
done

[ "$(curl -fsS "http://127.0.0.1:7332/releaseLock/x/$key")" = released ]
# The server's warning about temporary storage must not fire for the named volumes. It is true if the
# engine's own directory is temporary, and then has another reason.
compose logs >"$dir/logs"
grep -q '"msg":"serving"' "$dir/logs"
if grep 'anonymous volume' "$dir/logs"; then exit 1; fi
