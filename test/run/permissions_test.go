//go:build linux

package run

import (
	"crypto/rand"
	"encoding/json"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/client"
	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
)

// serveWithAccessToken starts a server, and returns the secret of an access token that has the given
// permissions.
func serveWithAccessToken(t *testing.T, permissions ...string) (address, secret string) {
	t.Helper()
	apiKey := rand.Text()
	_, address = serve(t, "127.0.0.1:0", "--api-key", apiKey)
	admin, err := client.New([]string{"http://" + address}, client.WithAPIKey(apiKey))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = admin.Close() }()

	create := client.Request{Method: "POST", Path: "/v1/tokens/team", Body: map[string]any{"rights": permissions}}
	response, err := admin.Call(t.Context(), create)
	if err != nil {
		t.Fatal(err)
	}

	var token struct{ Secret string }
	if err := json.Unmarshal(response, &token); err != nil {
		t.Fatal(err)
	}
	return address, token.Secret
}

func TestLoopChecksItsPermissionsAtTheStart(t *testing.T) {
	t.Parallel()
	startWith := func(permissions ...string) *process {
		address, secret := serveWithAccessToken(t, permissions...)
		return startLoop(t, address, "--api-key", secret, "echo", "ran")
	}

	startWith("task:job").wantExit(exitcode.RunFailed, "lock:job")
	startWith("lock:job").wantExit(exitcode.RunFailed, "task:")
	startWith("task:job", "lock:j*").awaitOutput("ran")
}

func TestCommandRunsWithoutADeniedLockOnlyOnRequest(t *testing.T) {
	t.Parallel()
	address, secret := serveWithAccessToken(t, "task:*")

	for name, test := range map[string]struct {
		flags   string
		code    int
		wantRun bool
	}{
		"no task":           {"", exitcode.RunFailed, false},
		"lock before claim": {"--once migrate", exitcode.RunFailed, false},
		"claim before lock": {"--once deploy --revision 1", exitcode.RunFailed, false},
		"on request":        {"--once preview --revision 1 --if-lock-denied=warn", exitcode.OK, true},
	} {
		t.Run(name, func(t *testing.T) {
			job := runScript(t, address, "db "+test.flags, "echo ran", "DOUBLEDUTCH_API_KEY="+secret)

			job.wantExit(test.code, "lock:db")
			if hasRun := strings.Contains(job.out.String(), "ran"); hasRun != test.wantRun {
				t.Errorf("the command has run: %t, want %t", hasRun, test.wantRun)
			}
		})
	}
}
