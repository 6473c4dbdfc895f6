package cli_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
)

// The table of test/cases for the verbs that wait.
func TestWaitingCases(t *testing.T) {
	data, err := os.ReadFile(filepath.Join("..", "..", "test", "cases", "waiting.json"))
	if err != nil {
		t.Fatal(err)
	}
	var table struct {
		Answers map[string]string
		Cases   []struct {
			Servers              []string
			Wait, Client, Within float64
			Want                 string
			Says                 []string
		}
	}
	if err := json.Unmarshal(data, &table); err != nil || len(table.Cases) < 10 {
		t.Fatal(err)
	}
	codes := map[string][2]int{
		"granted": {exitcode.OK, exitcode.OK}, "held": {exitcode.Held, 1}, "refused": {exitcode.Failure, exitcode.RunFailed},
		"unavailable": {exitcode.Unavailable, exitcode.RunUnavailable}, "unknown": {exitcode.Unavailable, exitcode.RunUnavailable},
	}
	for _, c := range table.Cases {
		for i, verb := range [][]string{{"acquire", "x"}, {"run", "x", "--", "true"}} {
			t.Run(fmt.Sprint(verb[0], c.Servers, c.Wait), func(t *testing.T) {
				t.Parallel()
				var servers []string
				for i, kind := range c.Servers {
					kind, secure := strings.CutPrefix(kind, "https+")
					address := fmt.Sprintf("127.0.0.1:%d", i+1)
					if kind != "closed" {
						address = rawServer(t, kind, table.Answers[kind])
					}
					if secure {
						address = "https://" + address
					}
					servers = append(servers, address)
				}
				flags := []string{"--server", strings.Join(servers, ","), "--wait", fmt.Sprint(c.Wait)}
				if c.Client > 0 {
					flags = append(flags, "--timeout", fmt.Sprint(c.Client))
				}
				// More than the table gives a slow machine: the program has to be started, too.
				ctx, cancel := context.WithTimeout(t.Context(), time.Duration((c.Within+8)*float64(time.Second)))
				defer cancel()
				cmd := doubledutch(t, append(append(verb[:2:2], flags...), verb[2:]...)...).command(ctx)
				out, _ := cmd.CombinedOutput()
				if code := cmd.ProcessState.ExitCode(); code != codes[c.Want][i] {
					t.Errorf("it ended with %d, want %d; it printed %s", code, codes[c.Want][i], out)
				}
				for _, text := range c.Says {
					text = strings.ReplaceAll(text, "{1}", strings.TrimPrefix(servers[0], "https://"))
					if !strings.Contains(string(out), text) {
						t.Errorf("it does not say %q, but %s", text, out)
					}
				}
			})
		}
	}
}

var keyInBody = regexp.MustCompile(`"key": ?"(\w{32})"`)

// rawServer begins a server that answers each connection with a text, and returns its address.
func rawServer(t *testing.T, kind, answer string) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			if kind == "silent" {
				t.Cleanup(func() { _ = conn.Close() })
				continue
			}
			go replyRaw(conn, answer)
		}
	}()
	return l.Addr().String()
}

func replyRaw(conn net.Conn, answer string) {
	defer func() { _ = conn.Close() }()
	var got []byte
	for buf := make([]byte, 4096); ; {
		n, err := conn.Read(buf)
		got = append(got, buf[:n]...)
		key := keyInBody.FindSubmatch(got)
		if err == nil && key == nil && strings.HasPrefix(string(got), "POST ") {
			continue // the body has not come yet
		}
		if key != nil {
			answer = strings.ReplaceAll(answer, "{key}", string(key[1]))
		}
		_, _ = conn.Write([]byte(answer))
		return
	}
}
