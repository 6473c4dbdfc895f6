#!/bin/sh
# Runs before removal and before an upgrade. An upgrade leaves the server running.
set -e
if [ "$1" = remove ] || [ "$1" = 0 ]; then
	if [ -d /run/systemd/system ]; then
		systemctl disable --now doubledutch.service
	fi
fi
