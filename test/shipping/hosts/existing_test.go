//go:build linux && hosts

package hosts

import (
	"strings"
	"testing"
)

// The tests in this file start with an installation of dynamicUserRelease that holds a lock. Its
// env file sets the port, so no command reaches a server that has lost that file.

const (
	privateDir = "/var/lib/private/doubledutch"
	dataDir    = "/var/lib/doubledutch"
)

// useOwnSettings starts the server with an env file, and acquires a lock.
func (h *host) useOwnSettings() {
	h.t.Helper()
	h.profile = "export DOUBLEDUTCH_SERVER=http://127.0.0.1:7400"
	h.run("echo DOUBLEDUTCH_LISTEN=127.0.0.1:7400 >>/etc/doubledutch/env")
	h.start()
	h.hold()
}

// wantLayout checks that the server runs with its lock, the kind of user, and the directory.
func (h *host) wantLayout(user, dir string) {
	h.t.Helper()
	h.wantHeld()
	// systemd takes dynamic users from 61184 upwards.
	h.prints(user, `if [ "$(ps -o uid= `+mainPID+`)" -ge 61184 ]; then echo dynamic; else echo static; fi`)
	h.prints(dir, "realpath "+dataDir)
}

// eachDisk runs a test with the data on the root file system, and with the data on a volume.
func eachDisk(t *testing.T, test func(h *host)) {
	for name, volume := range map[string]bool{"root file system": false, "volume": true} {
		t.Run(name, func(t *testing.T) {
			h := newServer(t)
			h.installWithDynamicUser()
			if volume {
				h.mountVolume(privateDir)
			}
			h.useOwnSettings()
			test(h)
		})
	}
}

func TestNewBinaryUnderTheOldUnit(t *testing.T) {
	eachDisk(t, func(h *host) {
		h.replaceBinary(current)
		h.wantBinary(current)
		h.wantLayout("dynamic", privateDir)

		h.run("doubledutch backup /share/locks.backup", "doubledutch acquire undone")
		h.moveDataAside()
		h.restore()
		h.start()
		h.wantLayout("dynamic", privateDir)
		h.run("doubledutch acquire undone")
	})
}

func TestPackageOverTheOldUnit(t *testing.T) {
	eachDisk(t, func(h *host) {
		h.installPackage(current)
		h.wantBinary(current)
		h.wantLayout("dynamic", privateDir)

		h.run(apt + "purge doubledutch")
		h.wantHeld()
		h.replaceBinary(current)
		h.wantLayout("dynamic", privateDir)
	})
}

func TestPackageOverTheCurrentUnit(t *testing.T) {
	h := newServer(t)
	h.installByHand(dynamicUser)
	h.useOwnSettings()
	h.installPackage(current)
	h.wantBinary(current)
	h.wantLayout("static", dataDir)

	h.run(apt + "purge doubledutch")
	h.wantHeld()
	h.replaceBinary(current)
	h.wantLayout("static", dataDir)
}

// Without the unit's own flags, the server would use another data directory.
func TestPackageKeepsAnEditedCommand(t *testing.T) {
	h := newServer(t)
	h.installWithDynamicUser()
	h.run("sed -i 's|serve --quiet|& --data-dir /var/lib/doubledutch/n1|' /etc/systemd/system/doubledutch.service")
	h.useOwnSettings()
	h.installPackage(current)
	h.wantLayout("dynamic", privateDir)
}

func TestPackageAfterTheRunningUnitWasDeleted(t *testing.T) {
	h := newServer(t)
	h.installWithDynamicUser()
	h.useOwnSettings()
	advice := h.run("rm /etc/systemd/system/doubledutch.service", apt+"install "+current+"/doubledutch.deb 2>&1 | sed -n 's/.*next start, run: //p' | tr -d '\\r'")
	h.wantLayout("dynamic", privateDir)
	h.run(advice)
	h.wantLayout("static", dataDir)
}

func TestPackageUpgrade(t *testing.T) {
	for name, overUnit := range map[string]bool{"alone": false, "over a stopped unit": true} {
		t.Run(name, func(t *testing.T) {
			h := newServer(t)
			if overUnit {
				h.installWithDynamicUser()
			}
			h.installPackage(dynamicUser)
			h.mountVolume(dataDir)
			h.useOwnSettings()
			// What a restore by the old release's manual has left behind.
			h.run("doubledutch backup - | doubledutch restore - --data-dir " + privateDir)
			h.installPackage(current)
			h.wantBinary(current)
			h.wantLayout("static", dataDir)
		})
	}
}

// changeUnit returns a script that moves a server to the static user, with commands that put the new unit in place.
func changeUnit(commands ...string) string {
	return strings.Join([]string{
		"systemctl stop doubledutch",
		"id doubledutch || useradd --system --user-group --home-dir /var/lib/doubledutch --shell /usr/sbin/nologin doubledutch",
		strings.Join(commands, "\n"),
		"systemctl daemon-reload",
		"systemctl start doubledutch",
	}, "\n")
}

var (
	replaceUnit              = changeUnit("install -m 644 " + current + "/doubledutch.service /etc/systemd/system/")
	replaceUnitByThePackages = changeUnit("rm -f /etc/systemd/system/doubledutch.service /usr/local/bin/doubledutch", "systemctl reenable doubledutch")
)

func TestMoveToTheNewUnitAndBack(t *testing.T) {
	h := newServer(t)
	h.installWithDynamicUser()
	// A drop-in that passes credentials keeps working.
	h.run("openssl rand -hex 32 | install -m 600 /dev/stdin /etc/doubledutch/api-key", "mkdir /etc/systemd/system/doubledutch.service.d",
		"grep -E '^\\[Service|api-key$' "+dynamicUser+"/doubledutch-cluster.conf >"+dropIn)
	h.profile = "export DOUBLEDUTCH_API_KEY_FILE=/etc/doubledutch/api-key"
	h.start()
	h.hold()

	h.run(replaceUnit)
	h.wantLayout("static", dataDir)
	h.fails("API key", "DOUBLEDUTCH_API_KEY_FILE= doubledutch acquire other")

	h.run("systemctl stop doubledutch", "userdel doubledutch", "cp "+dynamicUser+"/doubledutch.service /etc/systemd/system/", "systemctl daemon-reload")
	h.start()
	h.wantLayout("dynamic", privateDir)
}

func TestMoveToTheUnitOfThePackage(t *testing.T) {
	h := newServer(t)
	h.installWithDynamicUser()
	h.useOwnSettings()
	h.installPackage(current)
	h.run(replaceUnitByThePackages)
	h.wantLayout("static", dataDir)
	h.shutDown()
	h.boot()
	h.await("systemctl is-active doubledutch")
	h.wantHeld()
}

// Without its flags, the server would accept clients that have no API key. It must not start until
// the operator has set the flags again.
func TestMoveToTheUnitOfThePackageWithAnEditedCommand(t *testing.T) {
	const unit, flags = "/etc/systemd/system/doubledutch.service", "--api-key-file /etc/doubledutch/api-key"
	for name, edit := range map[string]string{
		"in the unit": "sed -i 's|serve --quiet|& " + flags + "|' " + unit,
		"in a drop-in": "mkdir " + unit + ".d; printf '[Service]\\nExecStart=\\nExecStart=/usr/local/bin/doubledutch serve --quiet " + flags +
			"\\n' >" + unit + ".d/override.conf",
	} {
		t.Run(name, func(t *testing.T) {
			h := newServer(t)
			h.installWithDynamicUser()
			h.run("openssl rand -hex 32 | install -m 644 /dev/stdin /etc/doubledutch/api-key", edit)
			h.profile = "export DOUBLEDUTCH_API_KEY_FILE=/etc/doubledutch/api-key"
			h.start()
			h.hold()
			h.installPackage(current)
			h.fails("doubledutch.service", replaceUnitByThePackages)

			h.run("systemctl stop doubledutch", "systemctl reset-failed doubledutch", h.manual(serverPage, "package.conf", "--log-level warn", flags))
			h.start()
			h.wantLayout("static", dataDir)
			h.fails("API key", "DOUBLEDUTCH_API_KEY_FILE= doubledutch acquire other")
		})
	}
}

func TestNewUnitRefusesToLeaveAVolumeBehind(t *testing.T) {
	for name, c := range map[string]struct{ mountPoint, rearrange string }{
		"at":    {privateDir, "true"},
		"above": {"/var/lib/private", "mv " + dataDir + "/doubledutch/* " + dataDir + "; rmdir " + dataDir + "/doubledutch"},
	} {
		t.Run(name, func(t *testing.T) {
			h := newServer(t)
			h.installWithDynamicUser()
			h.mountVolume(c.mountPoint)
			h.useOwnSettings()

			h.fails("doubledutch.service", replaceUnit)
			refused := func(times string) {
				t.Helper()
				h.await(`test "$(journalctl -u doubledutch | grep -c 'Remount its volume on /var/lib/doubledutch')" = `+times,
					"systemctl show -P ActiveState doubledutch | grep -xE 'inactive|failed'")
				h.prints("", "ls "+dataDir)
			}
			refused("1")
			h.fails("doubledutch.service", "systemctl start doubledutch")
			refused("2")
			h.shutDown()
			h.boot()
			refused("3")

			h.run("umount " + c.mountPoint)
			h.mountVolume(dataDir)
			if name == "above" { // the data is in a subdirectory
				h.fails("doubledutch.service", "systemctl start doubledutch")
				h.run("systemctl stop doubledutch")
			}
			h.run(c.rearrange)
			h.start()
			h.wantLayout("static", dataDir)
		})
	}
}
