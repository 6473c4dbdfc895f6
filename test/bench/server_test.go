//go:build unix && bench

package bench

import (
	"crypto/rand"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/test/harness"
)

// server is the system under test: one process, or a cluster of three.
type server struct {
	procs []*process
}

type process struct {
	cmd  *exec.Cmd
	addr string
}

const (
	// makes the test binary serve the baseline at this address
	baselineEnv = "DOUBLEDUTCH_BENCH_BASELINE"
	binaryEnv   = "DOUBLEDUTCH_BENCH_BINARY" // a binary to measure instead of building one
)

var binary string

func TestMain(m *testing.M) {
	if addr := os.Getenv(baselineEnv); addr != "" {
		fmt.Fprintln(os.Stderr, serveBaseline(addr))
		os.Exit(1)
	}
	os.Exit(run(m))
}

func run(m *testing.M) int {
	dir, err := os.MkdirTemp("", "doubledutch-bench")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer os.RemoveAll(dir)
	if binary = os.Getenv(binaryEnv); binary == "" {
		binary = filepath.Join(dir, "doubledutch")
	}
	return m.Run()
}

var build = sync.OnceValue(func() error {
	if os.Getenv(binaryEnv) != "" {
		return nil
	}
	out, err := exec.Command("go", "build", "-o", binary, "../../cmd/doubledutch").CombinedOutput()
	if err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
})

func startServer(b *testing.B, kind string) *server {
	b.Helper()
	if err := build(); err != nil {
		b.Fatal(err)
	}
	s := &server{}
	switch kind {
	case "baseline":
		addr := harness.FreeAddresses(1)[0]
		cmd := exec.Command(os.Args[0])
		cmd.Env = append(os.Environ(), baselineEnv+"="+addr)
		s.start(b, addr, cmd)
	case "volatile":
		s.serve(b, "--volatile")
	case "durable":
		s.serve(b, "--data-dir", b.TempDir())
	case "three":
		s.serveThree(b)
	}
	for _, p := range s.procs {
		p.await(b)
	}
	return s
}

func (s *server) serve(b *testing.B, flags ...string) {
	b.Helper()
	addr := harness.FreeAddresses(1)[0]
	s.start(b, addr, exec.Command(binary, append([]string{"serve", "--listen", addr, "--log-level", "error"}, flags...)...))
}

func (s *server) serveThree(b *testing.B) {
	b.Helper()
	peers := harness.FreeAddresses(3)
	var members []string
	for i, peer := range peers {
		members = append(members, fmt.Sprintf("n%d=%s", i, peer))
	}
	for i, peer := range peers {
		s.serve(b, "--data-dir", b.TempDir(), "--name", fmt.Sprint("n", i), "--cluster-listen", peer, "--cluster", strings.Join(members, ","))
	}
}

func (s *server) start(b *testing.B, addr string, cmd *exec.Cmd) {
	b.Helper()
	cmd.Stderr = os.Stderr
	if err := cmd.Start(); err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	s.procs = append(s.procs, &process{cmd: cmd, addr: addr})
}

// dial connects client i. Clients are spread over the processes in turn.
func (s *server) dial(tb testing.TB, i int) *client {
	tb.Helper()
	return dial(tb, s.procs[i%len(s.procs)].addr)
}

// await waits until the process serves locks.
func (p *process) await(b *testing.B) {
	b.Helper()
	for deadline := time.Now().Add(20 * time.Second); ; time.Sleep(10 * time.Millisecond) {
		res, err := http.Get("http://" + p.addr + "/getLock/warm-up/0.001?timeout=1")
		if err == nil {
			_ = res.Body.Close()
			if res.StatusCode < http.StatusInternalServerError { // the baseline responds with 404
				return
			}
		}
		if time.Now().After(deadline) {
			b.Fatal("the server did not become ready: ", err)
		}
	}
}

// cpu returns the total CPU time of the processes, with the kernel's resolution of 10 ms.
func (s *server) cpu(b *testing.B) time.Duration {
	b.Helper()
	ticks := 0
	for _, p := range s.procs {
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", p.cmd.Process.Pid))
		if err != nil {
			b.Fatal(err)
		}
		fields := strings.Fields(string(stat[strings.LastIndexByte(string(stat), ')')+1:]))
		user, _ := strconv.Atoi(fields[11])
		system, _ := strconv.Atoi(fields[12])
		ticks += user + system
	}
	return time.Duration(ticks) * 10 * time.Millisecond
}

// serveBaseline serves /getLock and /releaseLock from a map, with plain net/http.
func serveBaseline(addr string) error {
	var mu sync.Mutex // guards held
	held := make(map[string]string)
	mux := http.NewServeMux()
	mux.HandleFunc("GET /getLock/{name}", func(w http.ResponseWriter, r *http.Request) {
		key := rand.Text() + "ABCDEF"
		mu.Lock()
		defer mu.Unlock()
		if _, ok := held[r.PathValue("name")]; ok {
			fmt.Fprint(w, "false")
			return
		}
		held[r.PathValue("name")] = key
		fmt.Fprint(w, key)
	})
	mux.HandleFunc("GET /releaseLock/{name}/{key}", func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		if held[r.PathValue("name")] != r.PathValue("key") {
			fmt.Fprint(w, "false")
			return
		}
		delete(held, r.PathValue("name"))
		fmt.Fprint(w, "released")
	})
	return http.ListenAndServe(addr, mux)
}
