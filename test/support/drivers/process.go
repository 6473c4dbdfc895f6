// Package drivers builds and starts the processes through which tests use the client libraries.
// test/clients/conformance/README.md defines their protocol. The calling test must be two directories below
// the repository root.
package drivers

import (
	"encoding/json"
	"maps"
	"os"
	"os/exec"
	"sync"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

// A Message is a request or a reply of the driver protocol. Numbers in a reply are float64.
type Message = map[string]any

// Start starts a driver with additional environment variables, until the end of the test. It returns
// a function that sends one request and waits for the reply, and that is safe for concurrent use.
func Start(t *testing.T, cmd *exec.Cmd, env []string) func(Message) Message {
	t.Helper()
	if cmd.Env == nil {
		cmd.Env = os.Environ()
	}
	var stderr harness.Output
	cmd.Env, cmd.Stderr = append(cmd.Env, env...), &stderr
	stdin, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}

	var (
		mu      sync.Mutex // guards lastID and stdin
		lastID  float64
		pending sync.Map // request ID → chan Message
		readErr error    // may be read once exited is closed
		exited  = make(chan struct{})
	)
	go func() {
		defer close(exited)
		for replies := json.NewDecoder(stdout); ; {
			var r Message
			if readErr = replies.Decode(&r); readErr != nil {
				return
			}
			if waiter, ok := pending.LoadAndDelete(r["id"]); ok {
				waiter.(chan Message) <- r
			}
		}
	}()
	t.Cleanup(func() {
		_ = stdin.Close()
		kill := time.AfterFunc(10*time.Second, func() { _ = cmd.Process.Kill() })
		defer kill.Stop()
		<-exited
		_ = cmd.Wait()
		if t.Failed() && stderr.String() != "" {
			t.Logf("standard error of the driver:\n%s", stderr.String())
		}
	})

	return func(r Message) Message {
		r = maps.Clone(r)
		result := make(chan Message, 1)
		mu.Lock()
		lastID++
		r["id"] = lastID
		pending.Store(lastID, result)
		_ = json.NewEncoder(stdin).Encode(r) // a failed write shows as the driver's exit
		mu.Unlock()
		select {
		case got := <-result:
			return got
		case <-exited:
			return Message{"error": "other", "message": "cannot read from the driver: " + readErr.Error()}
		}
	}
}
