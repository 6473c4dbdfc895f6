//go:build clients

package readme

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/test/support/document"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

const (
	oauthCallers = 20
	oauthTask    = "/v1/tasks/oauth%2Falice%2F1"
)

// The steps of a refresh at which the first caller can be killed.
const (
	beforeIssuer = "before the issuer accepts"
	afterIssuer  = "after the issuer accepts"
	afterSave    = "after the save"
)

// TestOAuthRecipe runs the recipe of the tasks guide in 20 processes.
func TestOAuthRecipe(t *testing.T) {
	t.Parallel()
	blocks, err := document.Read("docs/guides/tasks.md", "<!-- run oauth -->")
	if err != nil || len(blocks) != 1 {
		t.Fatalf("the guide has %d recipes: %v", len(blocks), err)
	}
	recipe := strings.Join(blocks[0].Code, "\n")
	atMostOnce := strings.Replace(recipe, "max_attempts=3, retry_delay=2", "at_most_once=True", 1)

	// Not t.Parallel, which runs only one test per processor: these mostly wait for a TTL.
	var tests sync.WaitGroup
	for _, tc := range []struct {
		name, recipe, killAt string
		want                 map[string]int // how many callers get each result
		wantRejected         int
	}{
		{"no caller dies", recipe, "", map[string]int{"secret-access-2": 20}, 0},
		{"dies before the issuer accepts", recipe, beforeIssuer, map[string]int{"secret-access-2": 19}, 0},
		{"dies after the save", recipe, afterSave, map[string]int{"secret-access-2": 19}, 0},
		{"dies in between", recipe, afterIssuer, map[string]int{"HTTPError": 2, "TaskFailed": 17}, 2},
		{"dies in between, at most once", atMostOnce, afterIssuer, map[string]int{"TaskUnknown": 19}, 0},
	} {
		tests.Go(func() {
			t.Run(tc.name, func(t *testing.T) {
				h := startServer(t)
				if h.Python == "" {
					prereq.Missing(t, "python3 with requests")
				}
				world := &oauthWorld{t: t, server: h.Address, killAt: tc.killAt, valid: 1, stored: oauthTokens{Version: 1, Refresh: "secret-refresh-1"}}
				mock := httptest.NewServer(world.handler())
				defer mock.Close()
				callers, err := os.ReadFile("testdata/oauth_callers.py")
				if err != nil {
					t.Fatal(err)
				}
				code := strings.Replace(string(callers), "# RECIPE", tc.recipe, 1)
				out, err := h.Execute([]string{code}, h.Python, "-", mock.URL, strconv.Itoa(oauthCallers))
				if err != nil {
					t.Fatal(err)
				}
				got := map[string]int{}
				for result := range strings.FieldsSeq(out) {
					got[result]++
				}
				if fmt.Sprint(got) != fmt.Sprint(tc.want) {
					t.Errorf("the callers got %v, want %v", got, tc.want)
				}
				world.mu.Lock()
				defer world.mu.Unlock()
				if accepted := world.valid - 1; accepted != 1 || world.rejected != tc.wantRejected {
					t.Errorf("the issuer accepted %d refresh tokens and rejected %d, want 1 and %d", accepted, world.rejected, tc.wantRejected)
				}
				if record := world.task(); !strings.Contains(record, `"status"`) || strings.Contains(record, "secret") {
					t.Errorf("want a task without a secret, got %s", record)
				}
			})
		})
	}
	tests.Wait()
}

type oauthTokens struct {
	Version   int    `json:"version"`
	Access    string `json:"access_token"`
	Refresh   string `json:"refresh_token"`
	ExpiresAt int64  `json:"expires_at"`
}

// oauthWorld is the application's store, and an issuer that accepts each refresh token once.
type oauthWorld struct {
	t      *testing.T
	server string
	killAt string

	allWaiting, kill sync.Once

	mu       sync.Mutex // guards the fields below
	valid    int        // the number of the refresh token that the issuer accepts
	rejected int
	stored   oauthTokens
}

func (o *oauthWorld) handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /refresh", o.refresh)
	mux.HandleFunc("POST /save", o.save)
	mux.HandleFunc("POST /load", func(w http.ResponseWriter, _ *http.Request) {
		o.mu.Lock()
		defer o.mu.Unlock()
		_ = json.NewEncoder(w).Encode(o.stored)
	})
	return mux
}

func (o *oauthWorld) refresh(w http.ResponseWriter, r *http.Request) {
	o.allWaiting.Do(o.awaitOtherCallers)
	if o.killCaller(r, beforeIssuer) {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if r.FormValue("refresh_token") != fmt.Sprint("secret-refresh-", o.valid) {
		o.rejected++
		http.Error(w, "invalid_grant", http.StatusBadRequest)
		return
	}
	o.valid++
	o.killCaller(r, afterIssuer)
	_ = json.NewEncoder(w).Encode(map[string]string{
		"access_token": fmt.Sprint("secret-access-", o.valid), "refresh_token": fmt.Sprint("secret-refresh-", o.valid),
	})
}

func (o *oauthWorld) save(w http.ResponseWriter, r *http.Request) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if r.FormValue("if_version") != strconv.Itoa(o.stored.Version) {
		http.Error(w, "another version", http.StatusConflict)
		return
	}
	o.stored = oauthTokens{o.stored.Version + 1, r.FormValue("access_token"), r.FormValue("refresh_token"), time.Now().Add(time.Hour).Unix()}
	o.killCaller(r, afterSave)
	_, _ = io.WriteString(w, "{}")
}

// killCaller kills the first caller that reaches the step killAt, and reports whether it did.
func (o *oauthWorld) killCaller(r *http.Request, step string) (killed bool) {
	if step != o.killAt {
		return false
	}
	o.kill.Do(func() {
		pid, err := strconv.Atoi(r.FormValue("pid"))
		if err == nil {
			err = syscall.Kill(pid, syscall.SIGKILL)
		}
		if err != nil {
			o.t.Error(err)
		}
		killed = true
	})
	return killed
}

// awaitOtherCallers holds up the first refresh until all other callers wait for the task.
func (o *oauthWorld) awaitOtherCallers() {
	want := fmt.Sprintf(`"queue_length":%d`, oauthCallers-1)
	err := harness.Poll(document.Timeout/2, 20*time.Millisecond, func() error {
		if task := o.task(); !strings.Contains(task, want) {
			return fmt.Errorf("the other callers do not wait for the task: %s", task)
		}
		return nil
	})
	if err != nil {
		o.t.Error(err)
	}
}

// task returns the task's record as a client with the read permission sees it, or the error.
func (o *oauthWorld) task() string {
	response, err := http.Get("http://" + o.server + oauthTask)
	if err != nil {
		return err.Error()
	}
	defer func() { _ = response.Body.Close() }()
	record, err := io.ReadAll(response.Body)
	if err != nil {
		return err.Error()
	}
	return string(record)
}
