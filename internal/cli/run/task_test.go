package run

import (
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

func TestOwnTaskIsDeletedOnAServerOfEitherRelease(t *testing.T) {
	for knowsNow, want := range map[bool][]string{
		true:  {"token=7&now=true"},
		false: {"token=7&now=true", "token=7"},
	} {
		var queries []string
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			queries = append(queries, r.URL.RawQuery)
			if r.URL.Query().Has("now") && !knowsNow {
				w.Header().Set("Content-Type", "application/problem+json")
				w.WriteHeader(http.StatusBadRequest)
				_, _ = io.WriteString(w, `{"status": 400, "code": "invalid_field", "field": "now"}`)
				return
			}
			_, _ = io.WriteString(w, `{"forgotten": true}`)
		}))
		server, err := (&cmdutil.ServerFlags{Server: node.URL, Timeout: cmdutil.Duration(time.Minute)}).Open()
		if err != nil {
			t.Fatal(err)
		}

		deleteOwnTask(t.Context(), server, "migrate", 7)
		_ = server.Close()
		node.Close()

		if !slices.Equal(queries, want) {
			t.Errorf("server that knows now = %v: got %q, want %q", knowsNow, queries, want)
		}
	}
}
