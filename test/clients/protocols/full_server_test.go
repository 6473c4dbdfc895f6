//go:build linux && clients

package protocols

import (
	"net"
	"os/exec"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

func TestFullServerSendsTheErrorOfEachProtocol(t *testing.T) {
	host := serve(t, "--max-connections", "4")
	for range 4 {
		conn, err := net.Dial("tcp", addressOf(host, "MySQL"))
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = conn.Close() }()
		_, _ = conn.Read(make([]byte, 1)) // the greeting, or the rejection
	}
	for want, argv := range map[string][]string{
		"max number of clients reached": {"redis-cli", "-h", host, "-p", ports["Redis"], "ping"},
		"Too many connections":          {"mariadb", "--no-defaults", "-h", host, "-P", ports["MySQL"], "-e", "select 1"},
	} {
		out, _ := exec.CommandContext(t.Context(), prereq.Tool(t, argv[0]), argv[1:]...).CombinedOutput()
		if !strings.Contains(string(out), want) {
			t.Errorf("%s printed %q, want %q", argv[0], out, want)
		}
	}
}
