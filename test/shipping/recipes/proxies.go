//go:build linux && clients

package recipes

import (
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/harness"
	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

// A Proxy is a configuration in deploy/proxy, and the program that runs it.
type Proxy struct {
	Name    string // as in the manual
	program string
	file    string
}

// The shipped configurations. HAProxyTCP is for the Redis and MySQL ports, and the others for HTTP.
var (
	HAProxy    = Proxy{"HAProxy", "haproxy", "haproxy.cfg"}
	HAProxyTCP = Proxy{"HAProxy", "haproxy", "haproxy-tcp.cfg"}
	Caddy      = Proxy{"Caddy", "caddy", "Caddyfile"}
	Nginx      = Proxy{"nginx", "nginx", "nginx.conf"}
	Traefik    = Proxy{"Traefik", "traefik", "traefik.yaml"}
)

// path returns the path of the program, or "" if it is not installed.
func (p Proxy) path() string {
	// Debian installs some outside a user's PATH, and "tools/install traefik" installs into bin.
	for _, name := range []string{"/usr/sbin/" + p.program, harness.InRepository("bin/traefik/bin/" + p.program), p.program} {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	return ""
}

// IsOptionalAndMissing reports whether tests should go on without this proxy. No tier requires
// Traefik, because Debian has no package.
func (p Proxy) IsOptionalAndMissing() bool { return p == Traefik && p.path() == "" }

// Command writes the configuration to dir, and returns the command that runs the proxy in the
// foreground. edits are pairs of old and new text, with which a user would adapt the file. They
// must replace every address of a node. Traefik's entry point is an argument, and is listen.
func (p Proxy) Command(t *testing.T, dir, listen string, edits ...string) harness.Command {
	t.Helper()
	if p.path() == "" {
		prereq.Missing(t, p.program)
	}
	shipped, err := os.ReadFile(harness.InRepository("deploy/proxy/" + p.file))
	if err != nil {
		t.Fatal(err)
	}
	text, file := string(shipped), filepath.Join(dir, p.file)
	for i := 0; i < len(edits); i += 2 {
		if !strings.Contains(text, edits[i]) {
			t.Fatalf("%s does not contain %q", p.file, edits[i])
		}
		text = strings.ReplaceAll(text, edits[i], edits[i+1])
	}
	if strings.Contains(text, "10.0.0.") {
		t.Fatalf("%s has an address that is not on this machine", p.file)
	}
	argv := []string{p.path()}
	switch p {
	case HAProxy, HAProxyTCP:
		argv = append(argv, "-db", "-f", file)
	case Caddy:
		argv = append(argv, "run", "--config", file)
	case Traefik:
		file = filepath.Join(dir, "locks.yaml") // as the file's first lines advise
		argv = append(argv, "--global.checkNewVersion=false", "--entryPoints.websecure.address="+listen, "--providers.file.filename="+file)
	case Nginx:
		argv = append(argv, "-e", "stderr", "-p", dir, "-c", file)
		text = confineNginx(text, dir)
	}
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return harness.Command{Argv: argv, Env: []string{"XDG_DATA_HOME=" + dir, "XDG_CONFIG_HOME=" + dir}}
}

// confineNginx makes nginx run as one process that writes only to dir.
func confineNginx(config, dir string) string {
	paths := "access_log " + filepath.Join(dir, "access.log") + ";\n"
	for _, kind := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
		paths += kind + "_temp_path " + filepath.Join(dir, kind) + ";\n"
	}
	return "daemon off;\nmaster_process off;\npid " + filepath.Join(dir, "pid") + ";\n" +
		strings.Replace(config, "\nhttp {\n", "\nhttp {\n"+paths, 1)
}

// WithStats returns the edit that gives HAProxy a statistics socket.
func WithStats(socket string) []string {
	return []string{"\ndefaults\n", "\nglobal\n    stats socket " + socket + "\ndefaults\n"}
}

// CheckServers returns an error unless HAProxy's statistics show want servers in this state, such
// as "UP".
func CheckServers(socket, state string, want int) error {
	conn, err := net.Dial("unix", socket)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	if _, err := io.WriteString(conn, "show stat -1 4 -1\n"); err != nil { // 4 selects servers
		return err
	}
	stats, err := io.ReadAll(conn)
	if got := strings.Count(string(stats), ","+state+","); err == nil && got != want {
		return fmt.Errorf("%d of HAProxy's servers are %s, want %d:\n%s", got, state, want, stats)
	}
	return err
}
