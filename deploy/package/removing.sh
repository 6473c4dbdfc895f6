#!/bin/sh
# Runs before removal and before an upgrade. An upgrade leaves the server running.
set -e
[ "$1" = remove ] || [ "$1" = 0 ] || exit 0
if [ -f /etc/systemd/system/doubledutch.service ] && [ -x /usr/local/bin/doubledutch ]; then
	echo "The unit that was installed by hand keeps running. Its next start uses /usr/local/bin/doubledutch," \
		"so update that binary if it is older than the package." >&2
elif [ -d /run/systemd/system ]; then
	systemctl disable --now doubledutch.service
fi
