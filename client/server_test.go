package client_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/client"
)

// program is the path of the server binary. It is built from the enclosing repository, which this
// module must not import.
var program string

func TestMain(m *testing.M) {
	if how := os.Getenv(exitVariable); how != "" {
		runExitingApp(how, os.Getenv("DDTEST_URL"))
		return
	}
	for _, variable := range os.Environ() { // the settings for a developer's own server
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "DOUBLEDUTCH_") {
			_ = os.Unsetenv(name)
		}
	}
	os.Exit(buildAndRun(m))
}

func buildAndRun(m *testing.M) int {
	if _, err := os.Stat("../cmd/doubledutch"); err != nil {
		fmt.Println("skipped: these tests need the whole repository of DoubleDutch")
		return 0
	}
	if built := os.Getenv("BUILT_DOUBLEDUTCH"); built != "" { // set by make test
		program = filepath.Join(built, "doubledutch")
		return m.Run()
	}
	dir, err := os.MkdirTemp("", "doubledutch-client-test-")
	if err != nil {
		panic(err)
	}
	defer func() { _ = os.RemoveAll(dir) }()
	program = filepath.Join(dir, "doubledutch")
	build := exec.Command("go", "build", "-C", "..", "-o", program, "./cmd/doubledutch")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		fmt.Printf("%v: %v\n%s", build, err, out)
		return 1
	}
	return m.Run()
}

// serve starts a server on a free loopback port and returns its URL.
func serve() (url string, stop func()) {
	cmd := exec.Command(program, "serve", "--volatile", "--listen", "127.0.0.1:0")
	for _, v := range os.Environ() {
		if !strings.HasPrefix(v, "DOUBLEDUTCH_") {
			cmd.Env = append(cmd.Env, v)
		}
	}
	stdout, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		panic(err)
	}
	lines := bufio.NewScanner(stdout)
	for url == "" && lines.Scan() {
		_, url, _ = strings.Cut(lines.Text(), " serves on ")
	}
	if url == "" {
		panic(fmt.Sprint("the server does not start: ", cmd.Wait()))
	}
	drained := make(chan struct{})
	go func() {
		defer close(drained)
		for lines.Scan() { // drain the output, so that the server does not block
		}
	}()
	return url, func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		<-drained
		if err := cmd.Wait(); err != nil {
			panic(err)
		}
	}
}

func dial(t *testing.T, url string, options ...client.Option) *client.Client {
	t.Helper()
	c, err := client.New([]string{url}, options...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := c.Close(); err != nil {
			t.Error(err)
		}
	})
	return c
}

// hang is a timeout that only a hang reaches.
const hang = 30 * time.Second

func within(t *testing.T) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), hang)
	t.Cleanup(cancel)
	return ctx
}

func must[T any](t *testing.T) func(T, error) T {
	t.Helper()
	return func(v T, err error) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

func unlock(t *testing.T, leases ...*client.Lease) {
	t.Helper()
	for _, l := range leases {
		if err := l.Unlock(t.Context()); err != nil {
			t.Error(err)
		}
	}
}

func wantErr(t *testing.T, err, kind error) {
	t.Helper()
	if !errors.Is(err, kind) {
		t.Errorf("got error %v, want %q", err, kind)
	}
}
