package redis_test

import (
	"bufio"
	"fmt"
	"io"
	"log/slog"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/doubledutch-lock/doubledutch/internal/audit"
	"github.com/doubledutch-lock/doubledutch/internal/frontend/redis"
	"github.com/doubledutch-lock/doubledutch/internal/server"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

var wholeSeconds = regexp.MustCompile(`^for \d+ seconds$`)

// Extending or overwriting the key of another client is audited.
func TestChangingAnotherIdentitysKeyIsAudited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := servertest.StartAudited(t, func(c *server.Config) {
			c.Ports = []server.Port{{Name: "redis", Listen: "127.0.0.1:0", Serve: redis.New(slog.New(slog.DiscardHandler)).Serve}}
		})
		run := func(secret string, commands ...string) {
			t.Helper()
			c := a.DialPort("redis")
			defer func() { _ = c.Close() }()
			replies := bufio.NewReader(c)
			for _, command := range append([]string{"AUTH " + secret}, commands...) {
				words := strings.Fields(command)
				request := fmt.Sprintf("*%d\r\n", len(words))
				for _, w := range words {
					request += fmt.Sprintf("$%d\r\n%s\r\n", len(w), w)
				}
				if _, err := io.WriteString(c, request); err != nil {
					t.Error(err)
				}
				if line, err := replies.ReadString('\n'); err != nil || line != "+OK\r\n" && line != ":1\r\n" {
					t.Errorf("%s: got %q and error %v, want success", command, line, err)
				}
			}
		}
		run(servertest.WebSecret, "SET web/a canary-value-1 NX PX 60000")
		for i, step := range []struct{ command, action, reason string }{
			{"PEXPIRE web/a 90000", "renew", "the TTL of the key was set"},
			{"PERSIST web/a", "renew", "the TTL of the key was set"},
			{"SET web/a canary-value-2 PX 60000", "break", "the key was set to another value"},
		} {
			run(servertest.OpsSecret, "CLIENT SETNAME cron", step.command)
			lines := a.Lines()
			if len(lines) != i+1 {
				t.Fatalf("%s: got the audit lines %+v, want %d", step.command, lines, i+1)
			}
			want := audit.Line{Action: step.action, Name: "web/a", Detail: lines[i].Detail, Who: "token ops", Owner: "cron", Reason: step.reason, Protocol: "redis", Outcome: "done"}
			if step.action == "break" {
				want.Holds = 1
			} else if !wholeSeconds.MatchString(want.Detail) {
				t.Errorf("%s: got the detail %q, want whole seconds", step.command, want.Detail)
			}
			a.WantLastLine(want)
		}
		run(servertest.OpsSecret, "PEXPIRE web/a 90000", "DEL web/a") // the key is now its own
		if lines := a.Lines(); len(lines) != 3 {
			t.Errorf("got the audit lines %+v, want 3", lines)
		}
	})
}
