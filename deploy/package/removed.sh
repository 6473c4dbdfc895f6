#!/bin/sh
# Runs after removal. The data in /var/lib/doubledutch and its owner are kept, except on "apt
# purge".
set -e
if [ -d /run/systemd/system ]; then
	systemctl daemon-reload
fi
if [ "$1" = purge ]; then
	rm -rf /var/lib/doubledutch
	if getent passwd doubledutch >/dev/null; then
		userdel doubledutch
	fi
fi
