package client_test

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/client"
)

// Two machines claim a new task at the same time, and the first one fails. The second must not skip
// the run as too late.
func TestRetryOfFirstCronRunIsNotSkipped(t *testing.T) {
	begun := time.Now().Add(-time.Hour).UTC().Format(time.RFC3339)
	claim := `{"name":"n","key":"k","status":"claimed","attempt":2,"token":2,"ttl":30,"expires_in":30,"waited":0,"slot":{"start":"` + begun + `","end":"2126-11-24T00:00:00Z"}}`
	bodies := map[string]string{
		"GET /v1/tasks/n":           `{"code":"no_task","status":404}`,
		"POST /v1/tasks/n":          claim,
		"POST /v1/tasks/n/complete": `{"status":"done"}`,
	}
	c := dial(t, "http://locks.example", client.WithHTTPClient(&http.Client{Transport: roundTrip(func(r *http.Request) (*http.Response, error) {
		asked := r.Method + " " + r.URL.Path
		reply := bodies[asked]
		if r.Body != nil {
			var body struct{ Key string }
			if err := json.NewDecoder(r.Body).Decode(&body); err != nil {
				t.Error(err)
			}
			reply = strings.Replace(reply, `"key":"k"`, `"key":"`+body.Key+`"`, 1)
		}
		status := http.StatusOK
		if strings.Contains(reply, "no_task") {
			status = http.StatusNotFound
			bodies[asked] = `{"name":"n","status":"running","attempt":2,"since":"` + time.Now().UTC().Format(time.RFC3339) + `"}`
		}
		return &http.Response{StatusCode: status, Header: http.Header{"Content-Type": {"application/json"}}, Body: io.NopCloser(strings.NewReader(reply)), Request: r}, nil
	})}))
	done, err := c.Once(t.Context(), "n", func(context.Context, *client.Claim) (string, error) { return "it ran", nil }, client.Cron("30 2 * * *", ""))
	if err != nil || !done.Mine || done.Result != "it ran" {
		t.Errorf("%+v, %v", done, err)
	}
}

// Goroutines of the function must be told to stop before another client can claim the task.
func TestOnceCancelsTheWorkBeforeItReports(t *testing.T) {
	var work context.Context
	reported := false
	c := dial(t, "http://locks.example", client.WithHTTPClient(&http.Client{Transport: roundTrip(func(r *http.Request) (*http.Response, error) {
		var body struct{ Key string }
		if err := json.NewDecoder(r.Body).Decode(&body); err != nil {
			t.Error(err)
		}
		reply := `{"key":"` + body.Key + `","status":"claimed","attempt":1,"token":1,"ttl":600,"expires_in":600}`
		if strings.HasSuffix(r.URL.Path, "/fail") {
			reply, reported = `{"status":"open"}`, work.Err() != nil
		}
		return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(reply)), Request: r}, nil
	})}))
	_, err := c.Once(t.Context(), "n", func(ctx context.Context, _ *client.Claim) (string, error) {
		work = ctx
		return "", io.ErrUnexpectedEOF
	})
	if wantErr(t, err, io.ErrUnexpectedEOF); !reported {
		t.Error("the failure was not reported after the cancellation")
	}
}
