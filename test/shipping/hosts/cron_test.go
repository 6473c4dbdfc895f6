//go:build linux && hosts

package hosts

import (
	"fmt"
	"testing"
	"time"
)

// Cron calls the guide's line once a minute here, with the guide's backup script as its job.
func TestCronGuidesBackupSurvivesIdleCallsAndFailedDumps(t *testing.T) {
	h := newServer(t)
	h.installByHand(current)
	h.start()
	due := time.Now().UTC().Add(-10 * time.Minute).Format("4 15")
	crontab := h.manual(cronPage, "*/5 * * * *", "*/5", "*", "30 2", due, "Europe/Zurich", "UTC",
		"DOUBLEDUTCH_", "#DOUBLEDUTCH_", // the server is local, and requires no authentication
		"/usr/local/bin/nightly-job", "/usr/local/bin/nightly-job; echo $? >>/share/exits")
	const dump = `#!/bin/sh
		echo started >>/share/dumps
		if [ -e /share/broken ]; then seq 10; echo 'connection lost' >&2; exit 3; fi
		seq 10000`
	h.run("useradd --create-home jobs", "install -d -o jobs /backup",
		write("/usr/local/bin/pg_dump", dump), write("/usr/local/bin/nightly-job", h.manual(cronPage, "pg_dump")),
		"chmod 755 /usr/local/bin/{pg_dump,nightly-job}", write("crontab", crontab), "crontab -u jobs crontab")
	wantBackupAfter := func(dumps int) {
		t.Helper()
		h.prints(fmt.Sprint(dumps), "wc -l </share/dumps")
		h.run("zcat /backup/db.gz | cmp - <(seq 10000)")
	}

	// The first call makes the backup, and the second has nothing to do.
	h.await(`test "$(wc -l </share/exits)" -ge 2`)
	h.prints("0", "sort -u /share/exits")
	wantBackupAfter(1)

	h.run("touch /share/broken", "doubledutch task trigger nightly")
	h.await("grep -vx 0 /share/exits")
	h.prints("3", "grep -vx -m 1 0 /share/exits")
	h.fails("exit code 3", "doubledutch findings")
	h.run("doubledutch task show nightly | grep 'connection lost'")
	wantBackupAfter(2)
}

// As the unit's comment says, --leftover=leave releases the lock, but systemd does not spare the daemon.
func TestNightlyUnitEndsTheJobsDaemons(t *testing.T) {
	h := newServer(t)
	h.installByHand(current)
	h.start()
	due := time.Now().UTC().Add(-10 * time.Minute).Format("4 15")
	h.run("useradd jobs", "touch /etc/doubledutch/client.env",
		write("/usr/local/bin/nightly-job", "#!/bin/sh\nsetsid sleep infinity >/dev/null 2>&1 &\necho $! >/share/daemon"), "chmod 755 /usr/local/bin/nightly-job",
		"sed 's/30 2/"+due+"/; s|Europe/Zurich|UTC|' "+current+"/nightly.service >/etc/systemd/system/nightly.service",
		"systemctl start nightly", "doubledutch task history nightly | grep succeeded")
	h.await("test -s /share/daemon", `test ! -e "/proc/$(cat /share/daemon)"`)
}
