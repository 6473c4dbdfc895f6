package conformance

import (
	"encoding/json"
	"os"
	"os/exec"
	"sync"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/test/harness"
)

// A request and a reply are the JSON objects of the driver protocol. Numbers are float64.
type (
	request = map[string]any
	reply   = map[string]any
)

// A transport sends one request to a driver and waits for the reply. It is safe for concurrent use.
type transport func(request) reply

// A driver connects the suite to one client.
type driver struct {
	name string
	// start launches the driver with additional environment variables, until the end of the test.
	start func(t *testing.T, env []string) transport
	// reusableAfterClose selects which of the two documented close behaviours the client has.
	reusableAfterClose bool
	// actsAsApplication is set if the driver can run the scenarios that have "application".
	actsAsApplication bool
	// exempt maps a prefix of scenario names to the reason why the client cannot run them.
	exempt map[string]string
}

var drivers []driver

func register(d driver) { drivers = append(drivers, d) }

// inProcess returns the transport for a driver that is a Go function. Messages still pass through
// JSON, so that the function sees and returns the same types as an external driver.
func inProcess(handle func(request) reply) transport {
	return func(r request) reply { return convert[reply](handle(convert[request](r))) }
}

// convert copies v into a T by way of JSON.
func convert[T any](v any) (converted T) {
	data, err := json.Marshal(v)
	if err == nil {
		err = json.Unmarshal(data, &converted)
	}
	if err != nil {
		panic(err)
	}
	return converted
}

// startProcess starts a driver process and returns its transport.
func startProcess(t *testing.T, cmd *exec.Cmd, env []string) transport {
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
		pending sync.Map // request ID → chan reply
		readErr error    // may be read once exited is closed
		exited  = make(chan struct{})
	)
	go func() {
		defer close(exited)
		for replies := json.NewDecoder(stdout); ; {
			var r reply
			if readErr = replies.Decode(&r); readErr != nil {
				return
			}
			if waiter, ok := pending.LoadAndDelete(r["id"]); ok {
				waiter.(chan reply) <- r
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

	return func(r request) reply {
		r = convert[request](r)
		result := make(chan reply, 1)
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
			return reply{"error": "other", "message": "cannot read from the driver: " + readErr.Error()}
		}
	}
}
