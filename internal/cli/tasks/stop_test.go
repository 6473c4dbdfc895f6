package tasks

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

func TestOnlyAStopAtOnceNamesEveryBlocker(t *testing.T) {
	const task = `{"name":"job","status":"running","attempt":1,"token":9,"blockers":[
		{"name":"db","holder":{"token":7}},{"name":"mail","holder":{"token":8}}]}`
	responses := map[string]string{"GET": task, "POST": `{"stopped":true}`}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, responses[r.Method])
	}))
	defer server.Close()

	for _, now := range []bool{true, false} {
		stop := stopCmd{Name: "job", Reason: "it is dead", Yes: true}
		stop.Now = now
		stop.Server = server.URL
		stop.Timeout = cmdutil.Duration(time.Minute)
		var messages strings.Builder
		if err := stop.Run(&cmdutil.Console{Out: io.Discard, Err: &messages}); err != nil {
			t.Fatal(err)
		}

		for _, advice := range []string{"--only-token 7", "--only-token 8"} {
			if strings.Contains(messages.String(), advice) != now {
				t.Errorf("--now=%t: got %q", now, messages.String())
			}
		}
	}
}
