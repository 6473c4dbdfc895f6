package servertest

import (
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/audit"
	"github.com/doubledutch-lock/doubledutch/internal/auth"
	"github.com/doubledutch-lock/doubledutch/internal/server"
)

// The secrets of the two access tokens of an Audited server.
const (
	OpsSecret = "canary-token-of-ops"
	WebSecret = "canary-token-of-web"
)

// Audited is a server with an audit log, an API key and two access tokens: "ops" may lock and break
// all names, and "web" only names under web/.
type Audited struct {
	*Server
	path string
}

func StartAudited(t *testing.T, change ...func(*server.Config)) *Audited {
	t.Helper()
	audited := &Audited{path: filepath.Join(t.TempDir(), "audit")}
	audited.Server = Start(t, append([]func(*server.Config){func(cfg *server.Config) {
		cfg.APIKey, cfg.AuditLog = CanaryAPIKey, audited.path
	}}, change...)...)
	audited.PutToken(NewToken("ops", OpsSecret, "lock:*", "break:*"))
	audited.PutToken(NewToken("web", WebSecret, "lock:web/*", "break:web/*"))
	return audited
}

// Lines returns the audit log, and checks that it contains no secrets.
func (a *Audited) Lines() (lines []audit.Line) {
	a.T.Helper()
	text, err := os.ReadFile(a.path)
	if err != nil {
		a.T.Fatal(err)
	}

	for line := range strings.Lines(string(text)) {
		var entry audit.Line
		if err := json.Unmarshal([]byte(line), &entry); err != nil {
			a.T.Errorf("%v in %q", err, line)
		}
		if at, err := time.Parse(time.RFC3339, entry.Time); err != nil ||
			time.Since(at) > Timeout || !strings.HasSuffix(entry.Time, "Z") {
			a.T.Errorf("the time is %q", entry.Time)
		}
		lines = append(lines, entry)
	}

	for _, secret := range []string{CanaryAPIKey, OpsSecret, WebSecret, "canary-value"} {
		hashes := auth.HashKey(secret)
		for _, hash := range [][]byte{hashes.SHA256[:], hashes.SHA1Twice[:]} {
			if strings.Contains(string(text), hex.EncodeToString(hash)) ||
				strings.Contains(string(text), base64.StdEncoding.EncodeToString(hash)) {
				a.T.Errorf("the hash of %s is in the audit log", secret)
			}
		}
		if strings.Contains(string(text), secret) {
			a.T.Errorf("%s is in the audit log", secret)
		}
	}
	if found := LooksSecret.FindString(string(text)); found != "" {
		a.T.Errorf("something that looks like a key is in the audit log: %s", found)
	}
	return lines
}

// WantLastLine checks the last line of the audit log, ignoring the time and the remote port.
func (a *Audited) WantLastLine(want audit.Line) {
	a.T.Helper()
	lines := a.Lines()
	if len(lines) == 0 {
		a.T.Fatalf("nothing was written, want %+v", want)
	}

	got := lines[len(lines)-1]
	host, _, err := net.SplitHostPort(got.Remote)
	if err != nil || host != "127.0.0.1" || got.Node != a.Backend.Status().Name || got.Node == "" {
		a.T.Errorf("the client is %q, the node %q", got.Remote, got.Node)
	}

	got.Time, got.Remote, got.Node = "", "", ""
	if got != want {
		a.T.Errorf("the line is\n%+v, want\n%+v", got, want)
	}
}
