//go:build linux && clients

package protocols

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/document"
	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

// exampleWrappers complete the examples of docs/migrate/redis.md to programs. run is the command
// that runs the file in the directory clients.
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

// TestRedisManual runs each example with its library, and checks that it acquired one lock.
func TestRedisManual(t *testing.T) {
	blocks, err := document.Read("docs/migrate/redis.md", "<!-- run redis -->")
	if err != nil {
		t.Fatal(err)
	}
	if len(blocks) != len(exampleWrappers) {
		t.Fatalf("got %d marked examples, want %d", len(blocks), len(exampleWrappers))
	}
	host := serve(t, "--api-key", apiKey)
	for _, b := range blocks {
		t.Run(b.Language, func(t *testing.T) {
			p := exampleWrappers[b.Language]
			prereq.Tool(t, p.run[0])
			if _, err := os.Stat("clients/java/target/jars"); err != nil {
				prereq.Missing(t, "client: run tools/install protocol-clients")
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
				t.Errorf("the example acquired %d locks, want 1", now-before-1)
			}
		})
	}
}

// cutoverCheck runs after the manual's example. Adjacent phases must exclude each other, in both
// directions, and must leave no lock behind.
const cutoverCheck = `
const { default: assert } = await import("node:assert/strict");
const pairs = [["redis", "both"], ["both", "redis"], ["both", "doubledutch"], ["doubledutch", "both"]];
await Promise.all(pairs.map(async ([first, second]) => {
	const name = first + "-" + second;
	await withLock(first, name, 600_000, () => assert.rejects(withLock(second, name, 600_000, () => {}), { name: "LockError" }));
	assert.equal(await withLock(second, name, 600_000, () => "ran"), "ran");
}));
process.exit();
`

// TestRedlockCutover runs the manual's migration against three Redis servers and ours.
func TestRedlockCutover(t *testing.T) {
	prereq.Tool(t, "node")
	prereq.Tool(t, "redis-server")
	example, err := os.ReadFile("../../../examples/redlock_cutover.mjs")
	if err != nil {
		t.Fatal(err)
	}
	hosts := []string{"locks.example.com", serve(t, "--api-key", apiKey)}
	for i := range 3 {
		hosts = append(hosts, "redis-"+strconv.Itoa(i+1), serveRedisAt(t, loopback(41+i)))
	}
	code := strings.NewReplacer(hosts...).Replace(string(example)) + cutoverCheck
	cmd := exec.CommandContext(t.Context(), "node", "--input-type=module", "--eval", code)
	cmd.Dir, cmd.Env = "clients", append(document.Environment(), "DOUBLEDUTCH_API_KEY="+apiKey)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}

// newestToken acquires a lock and returns its fencing token.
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
