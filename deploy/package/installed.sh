#!/bin/sh
# Runs after installation and after each upgrade.
set -e

# restart restarts the service if it is running. Locks stay held during the restart. It does not
# block, because a node may wait indefinitely for its peers, and a server that fails to start must
# not leave the package half installed.
restart() {
	case $(systemctl is-active doubledutch.service) in
	active | reloading | activating) ;; # activating: a node that is waiting for its peers
	*) return 0 ;;
	esac
	systemctl --no-block restart doubledutch.service
	for _ in $(seq 10); do
		sleep 1
		if systemctl is-active --quiet doubledutch.service; then return 0; fi
	done
	echo "The upgraded server is not ready yet. To see why, run: journalctl -u doubledutch -n 20" >&2
}

if ! getent passwd doubledutch >/dev/null; then
	useradd --system --user-group --home-dir /var/lib/doubledutch --no-create-home --shell /usr/sbin/nologin doubledutch
fi
if [ -d /run/systemd/system ]; then
	systemctl daemon-reload
	restart
fi
# On a first installation, dpkg passes "configure" without an old version, and rpm passes 1.
if [ "$1" = 1 ] || { [ "$1" = configure ] && [ -z "$2" ]; }; then
	echo "To start the server now and at boot, run: systemctl enable --now doubledutch"
fi
