package cli_test

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

func TestForgetByPrefixShowsProgressAndCanBeInterrupted(t *testing.T) {
	t.Parallel()
	master, tty, err := harness.Terminal()
	if err != nil {
		t.Skipf("there are no pseudo terminals here: %v", err)
	}
	defer func() { _ = master.Close() }()
	var tasks []string
	for i := range 17 { // a full batch, and one more
		tasks = append(tasks, listedTask(fmt.Sprint("app/", i), i+1, ""))
	}
	reachedLast := make(chan struct{}, 1)
	url, _ := taskServer(t, tasks, func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasSuffix(r.URL.Path, "/16") {
			forgotten(w, r)
			return
		}
		select {
		case reachedLast <- struct{}{}:
		default:
		}
		<-r.Context().Done()
	})

	cmd := doubledutch(t, forgetOld("--yes", "--timeout", "1m", "--server", url)...).command(t.Context())
	cmd.Stdout, cmd.Stderr = tty, tty
	err = cmd.Start()
	_ = tty.Close()
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		select {
		case <-reachedLast:
			_ = cmd.Process.Signal(os.Interrupt)
		case <-t.Context().Done():
		}
	}()
	screen, _ := io.ReadAll(master) // ends with an error when the process has exited
	_ = cmd.Wait()

	for _, want := range []string{"forgot 0 of 1 task so far", "\r\x1b[Kdoubledutch: forgot 16 of 17 tasks, and then stopped: interrupted"} {
		if !strings.Contains(string(screen), want) {
			t.Errorf("the terminal shows %q, want %q", screen, want)
		}
	}
	if code := cmd.ProcessState.ExitCode(); code != exitcode.Interrupted {
		t.Errorf("got exit code %d, want %d", code, exitcode.Interrupted)
	}
}
