//go:build linux && release

package deploy

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

// fakeDNS stands in for the cluster's DNS. If the test may create mount namespaces, the server
// resolves names from a hosts file that the test can change at any time. Otherwise the names in its
// configuration are replaced by IP addresses.
type fakeDNS struct {
	t    *testing.T
	real bool
	dir  string

	mu  sync.Mutex // guards ips
	ips map[string]string
}

func newFakeDNS(t *testing.T) *fakeDNS {
	n := &fakeDNS{t: t, dir: t.TempDir(), ips: map[string]string{}}
	// no server listens there
	n.write("resolv.conf", "nameserver 127.0.0.1\noptions timeout:1 attempts:1\n")
	n.write("hosts", "127.0.0.1 localhost\n")
	n.real = exec.Command(n.wrap()[0], append(n.wrap()[1:], "true")...).Run() == nil
	if !n.real {
		t.Log("cannot create mount namespaces: replacing names by IP addresses")
	}
	return n
}

// write overwrites a file in place, because the file is bind-mounted.
func (n *fakeDNS) write(file, text string) {
	n.t.Helper()
	if err := os.WriteFile(filepath.Join(n.dir, file), []byte(text), 0o644); err != nil { // readable by all, because it has no secret
		n.t.Fatal(err)
	}
}

// wrap returns a command prefix that runs a process with this name resolution.
func (n *fakeDNS) wrap() []string {
	script := `mount --bind "$0/hosts" /etc/hosts && mount --bind "$0/resolv.conf" /etc/resolv.conf && exec "$@"`
	return []string{"unshare", "--mount", "sh", "-c", script, n.dir}
}

// set points a name at ip, or removes the name if ip is empty.
func (n *fakeDNS) set(name, ip string) {
	n.t.Helper()
	n.mu.Lock()
	defer n.mu.Unlock()
	n.ips[name] = ip
	text := "127.0.0.1 localhost\n"
	for name, ip := range n.ips {
		if ip != "" {
			text += fmt.Sprintf("%s %s\n", ip, name)
		}
	}
	n.write("hosts", text)
}

// put replaces the names in text by IP addresses if the server cannot resolve them.
func (n *fakeDNS) put(text string) string {
	if n.real {
		return text
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	for name, ip := range n.ips {
		text = strings.ReplaceAll(text, name+":", ip+":")
	}
	return text
}
