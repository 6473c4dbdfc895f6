//go:build linux && hosts

package hosts

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// The pages whose commands the tests run.
const (
	accessPage   = "docs/operate/access-control.md"
	clusterPage  = "docs/operate/cluster.md"
	cronPage     = "docs/guides/cron.md"
	notifyPage   = "docs/operate/monitoring.md"
	recoveryPage = "docs/operate/recovery.md"
	serverPage   = "docs/operate/server.md"
	tlsPage      = "docs/operate/tls.md"
	upgradesPage = "docs/operate/upgrades.md"
)

var (
	indentedBlock = regexp.MustCompile(`\n(?:\n+ {4}.*)+`)
	indentation   = regexp.MustCompile(`(?m)^ +`)
)

// manual returns the one indented code block of a page that contains the text. The edits are pairs
// of a text, which must occur, and the reader's replacement for it.
func (l *lan) manual(page, text string, edits ...string) string {
	l.t.Helper()
	content, err := os.ReadFile(filepath.Join(root, page))
	if err != nil {
		l.t.Fatal(err)
	}
	var found []string
	for _, block := range indentedBlock.FindAllString(string(content), -1) {
		if strings.Contains(block, text) {
			found = append(found, strings.TrimSpace(indentation.ReplaceAllString(block, "")))
		}
	}
	if len(found) != 1 {
		l.t.Fatalf("%d code blocks of %s contain %q, want one", len(found), page, text)
	}
	for i := 0; i < len(edits); i += 2 {
		if !strings.Contains(found[0], edits[i]) {
			l.t.Fatalf("this code block of %s lacks %q:\n%s", page, edits[i], found[0])
		}
	}
	return strings.NewReplacer(edits...).Replace(found[0])
}

// A method is a way to put a release, such as current, on a host.
type method struct {
	name             string
	install, upgrade func(h *host, release string)
}

var methods = []method{
	{"binary", (*host).installByHand, (*host).replaceBinary},
	{"package", (*host).installPackage, (*host).installPackage},
}

// installByHand installs the release's binary with the current unit.
func (h *host) installByHand(release string) {
	h.t.Helper()
	h.run(`cd "$(mktemp -d)"`, "cp -s "+release+"/doubledutch "+current+"/doubledutch.service .", h.manual(serverPage, "useradd"))
}

// installWithDynamicUser installs the release dynamicUser by hand, as its own manual said.
func (h *host) installWithDynamicUser() {
	h.t.Helper()
	h.run("cd "+dynamicUser, "install doubledutch /usr/local/bin/", "cp doubledutch.service /etc/systemd/system/", "mkdir /etc/doubledutch")
}

func (h *host) replaceBinary(release string) {
	h.t.Helper()
	h.run("cd "+release, h.manual(upgradesPage, "install doubledutch"))
}

const apt = "DEBIAN_FRONTEND=noninteractive apt-get -qq -y "

// installPackage installs or upgrades the package, and waits for the restart that it may have begun.
func (h *host) installPackage(release string) {
	h.t.Helper()
	h.run(apt + "install " + release + "/doubledutch.deb")
	h.await(`test -z "$(systemctl list-jobs --no-legend doubledutch.service)"`)
}

func (h *host) start() {
	h.t.Helper()
	h.run(h.manual(serverPage, "enable --now"))
}

// moveDataAside and restore are the first two steps of a restore.
func (h *host) moveDataAside() {
	h.t.Helper()
	h.run(h.manual(recoveryPage, "systemctl stop"))
}

func (h *host) restore() {
	h.t.Helper()
	h.run("cd /share", h.manual(recoveryPage, "restore locks.backup"))
}

// mountVolume mounts /share/volume on dir, now and at every boot.
func (h *host) mountVolume(dir string) {
	h.t.Helper()
	h.run("install -d -m 700 /share/volume{,/lost+found} /var/lib/private "+dir,
		"echo '/share/volume "+dir+" none bind 0 0' >/etc/fstab", "systemctl daemon-reload", "mount "+dir)
}

const mainPID = "$(systemctl show -P MainPID doubledutch)"

// wantBinary checks that the service runs the binary of a release.
func (h *host) wantBinary(release string) {
	h.t.Helper()
	h.run("cmp /proc/" + mainPID + "/exe " + release + "/doubledutch")
}

// hold acquires the lock that wantHeld checks.
func (h *host) hold() {
	h.t.Helper()
	h.run("doubledutch acquire kept --owner keeper --ttl 2h")
}

func (h *host) wantHeld() {
	h.t.Helper()
	h.fails("keeper", "doubledutch acquire kept")
}
