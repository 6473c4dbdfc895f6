package locks

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

// Decoding each lock separately, or passing each cell through a regular expression, multiplies the
// time of a long listing. Both show in the allocations.
func TestLsAllocatesLittlePerLock(t *testing.T) {
	const (
		locks = 500
		lock  = `{"name":"jobs/1","held":true,"holder_count":1,"holders":[{"owner":"worker-1","mode":"exclusive","token":3193113992250,` +
			`"since":"2026-01-02T01:00:00.000Z","held_for":12.5,"ttl":3600,"expires_in":3587.5}],"queue_length":0,"queue":[]}`
		maxPerLock = 12
	)
	page := `{"locks":[` + strings.Repeat(lock+",", locks-1) + lock + `]}`
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, page)
	}))
	defer server.Close()

	var ls LsCmd
	ls.Server = server.URL
	if err := ls.Timeout.UnmarshalText([]byte("1m")); err != nil {
		t.Fatal(err)
	}

	var out strings.Builder
	allocations := testing.AllocsPerRun(1, func() {
		out.Reset()
		if err := ls.Run(&cmdutil.Console{Out: &out, Err: io.Discard}); err != nil {
			t.Fatal(err)
		}
	})
	if listed := strings.Count(out.String(), "worker-1"); listed != locks {
		t.Fatalf("%d locks were listed, want %d", listed, locks)
	}
	if perLock := allocations / locks; perLock > maxPerLock {
		t.Errorf("%.1f allocations per lock, want at most %d", perLock, maxPerLock)
	}
}
