// Package hosts tests the systemd units, the Debian package and the commands of docs/operate on
// Debian hosts with a real systemd and cron. Run it as root with "make test-hosts".
//
// The scripts in rig boot the hosts. Each host has its own network, mount, PID, UTS, IPC and cgroup
// namespaces, and an overlay on a shared root file system. Its network has no link to the outside,
// /sys and /proc/sys are read-only, and it cannot set the clock or load modules. A host's root is
// the real root, so this protects against accidents only. The rig needs Linux 5.14 or later.
//
// A cluster's upgrade starts from the previous release. A single server's starts from the last commit
// whose unit had a dynamic user, because that unit keeps its data in another directory.
//
// A power cut kills all processes, but loses no unsynced writes. Resource limits, RPM and SELinux
// are not covered.
package hosts
