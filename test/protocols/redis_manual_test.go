//go:build linux && clients

package protocols

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/document"
	"github.com/doubledutch-lock/doubledutch/test/prereq"
)

// exampleWrappers are the programs in which the examples of docs/migrate/redis.md run: the file, its text, and what runs it in the directory clients.
var exampleWrappers = map[string]struct {
	file, before, after string
	run                 []string
}{
	"python": {"example.py", "import redis\nAPI_KEY = $KEY\n", "", python("")[:1]},
	"go": {
		"main.go", `package main

import (
	"context"
	"time"

	"github.com/bsm/redislock"
	"github.com/redis/go-redis/v9"
)

func main() {
	ctx, apiKey := context.Background(), $KEY
`, `
	if err != nil {
		panic(err)
	}
	_ = lock.Release(ctx)
}
`, []string{"go", "run", "-C", "go"},
	},
	"java": {
		"Example.java", `import org.redisson.Redisson;
import org.redisson.config.Config;

class Example {
	public static void main(String[] arguments) {
		String apiKey = $KEY;
		Config config = new Config();
`, "System.exit(0); } }", []string{"java", "-cp", "java/target/jars/*"},
	},
}

// TestRedisManual runs each example of the page with its library, and sees that a lock was taken.
func TestRedisManual(t *testing.T) {
	blocks, err := document.Read("docs/migrate/redis.md", "<!-- run redis -->")
	if err != nil {
		t.Fatal(err)
	}
	if len(blocks) != len(exampleWrappers) {
		t.Fatalf("%d examples are marked", len(blocks))
	}
	host := serve(t, "--api-key", apiKey)
	for _, b := range blocks {
		t.Run(b.Language, func(t *testing.T) {
			p := exampleWrappers[b.Language]
			prereq.Tool(t, p.run[0])
			if _, err := os.Stat("clients/java/target/jars"); err != nil {
				prereq.Missing(t, "client: run make protocol-clients")
			}
			code := strings.ReplaceAll(p.before, "$KEY", strconv.Quote(apiKey)) + strings.Join(b.Code, "\n") + p.after
			file := filepath.Join(t.TempDir(), p.file)
			if err := os.WriteFile(file, []byte(strings.ReplaceAll(code, "127.0.0.1", host)), 0o600); err != nil {
				t.Fatal(err)
			}
			before := newestToken(t, host)
			cmd := exec.Command(p.run[0], append(p.run[1:len(p.run):len(p.run)], file)...)
			cmd.Dir = "clients"
			if out, err := cmd.CombinedOutput(); err != nil {
				t.Fatalf("%v: %s", err, out)
			}
			if now := newestToken(t, host); now != before+2 {
				t.Errorf("%d locks were taken", now-before-1)
			}
		})
	}
}

// newestToken takes a lock, and returns its token.
func newestToken(t *testing.T, host string) int {
	t.Helper()
	w := dialRedis(t, host, "2")
	w.expect("+OK", "AUTH", apiKey)
	w.expect("+OK", "SET", "newest", "1")
	token, err := strconv.Atoi(strings.TrimPrefix(w.do("LOCK.TOKEN", "newest", "1"), ":"))
	if err != nil {
		t.Fatal(err)
	}
	w.expect(":1", "DEL", "newest")
	return token
}
