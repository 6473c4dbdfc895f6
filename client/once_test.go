package client_test

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"slices"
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

// stubServer returns a client of a server that gives each method and path the same response, and the
// requests that it has received. "KEY" in a response stands for the request's lock key.
func stubServer(t *testing.T, responses map[string]string) (*client.Client, *[]string) {
	var asked []string
	return dial(t, "http://locks.example", client.WithHTTPClient(&http.Client{Transport: roundTrip(func(r *http.Request) (*http.Response, error) {
		var body struct{ Key string }
		if r.Body != nil {
			_ = json.NewDecoder(r.Body).Decode(&body) // some requests have an empty body
		}
		asked = append(asked, r.Method+" "+r.URL.Path)
		reply, status := strings.ReplaceAll(responses[asked[len(asked)-1]], "KEY", body.Key), http.StatusOK
		if strings.Contains(reply, "invalid_field") {
			status = http.StatusBadRequest
		}
		return &http.Response{StatusCode: status, Header: http.Header{"Content-Type": {"application/json"}}, Body: io.NopCloser(strings.NewReader(reply)), Request: r}, nil
	})})), &asked
}

const lateClaim = `{"name":"n","key":"KEY","status":"claimed","attempt":1,"token":2,"ttl":30,"expires_in":30,"waited":0,` +
	`"slot":{"start":"2000-01-01T00:00:00Z","end":"2126-11-24T00:00:00Z"}`

func TestRunThatAnOperatorRequestedIsNotSkipped(t *testing.T) {
	c, _ := stubServer(t, map[string]string{
		"POST /v1/tasks/n":          lateClaim + `,"requested":true}`,
		"GET /v1/tasks/n":           `{"name":"n","status":"running","attempt":1,"since":"2000-01-01T12:00:00Z"}`,
		"POST /v1/tasks/n/complete": `{"status":"done"}`,
	})
	work := func(context.Context, *client.Claim) (string, error) { return "it ran", nil }
	if done, err := c.Once(t.Context(), "n", work, client.Cron("0 0 * * *", ""), client.StartWithin(time.Minute)); err != nil || !done.Mine {
		t.Errorf("%+v, %v", done, err)
	}
}

func TestAtMostOnceClaimIsGivenUpIfAnOlderServerRejectsItsError(t *testing.T) {
	c, asked := stubServer(t, map[string]string{
		"POST /v1/tasks/n":      lateClaim + "}",
		"POST /v1/tasks/n/fail": `{"code":"invalid_field","status":400,"field":"unknown"}`,
		"DELETE /v1/holds":      `{"released":true}`,
	})
	_, err := c.Once(t.Context(), "n", func(context.Context, *client.Claim) (string, error) { return "", io.EOF }, client.AtMostOnce())
	if errors.Is(err, client.ErrRefused) || !errors.Is(err, io.EOF) || !slices.Contains(*asked, "DELETE /v1/holds") {
		t.Errorf("got the error %v after the requests %q", err, *asked)
	}
}

// The function has not been called, so the server's record decides whether it may still run.
func TestClaimThatEndedBeforeItArrivedIsRequestedAgain(t *testing.T) {
	const (
		claimed = `{"name":"n","key":"KEY","status":"claimed","attempt":1,"token":1,"ttl":600,"expires_in":600}`
		expired = `{"name":"n","key":"KEY","status":"claimed","attempt":1,"token":1,"ttl":600,"expires_in":1}`
		unknown = `{"name":"n","status":"unknown","attempt":1}`
		spent   = `{"code":"key_spent","status":409}`
	)
	for name, test := range map[string]struct {
		responses []string // one for each lock key
		option    client.TaskOption
		want      error
	}{
		"spent key":       {[]string{spent, claimed}, client.AtMostOnce(), nil},
		"late response":   {[]string{expired, claimed}, client.MaxAttempts(2), nil},
		"attempt counted": {[]string{spent, unknown}, client.AtMostOnce(), client.ErrUnsettled},
		"every time":      {[]string{spent, spent, spent, spent}, client.AtMostOnce(), client.ErrLost},
		"own key":         {[]string{spent}, client.Key(client.NewKey()), client.ErrLost},
		"session":         {[]string{spent}, client.InSessionOf(client.NewKey()), client.ErrLost},
		"no wait":         {[]string{spent}, client.Wait(0), client.ErrLost},
	} {
		t.Run(name, func(t *testing.T) {
			var keys []string
			c := dial(t, "http://locks.example", client.WithHTTPClient(&http.Client{Transport: roundTrip(func(r *http.Request) (*http.Response, error) {
				reply, status := `{"status":"done"}`, http.StatusOK
				switch r.URL.Path {
				case "/v1/tasks/n":
					var body struct{ Key string }
					if err := json.NewDecoder(r.Body).Decode(&body); err != nil {
						t.Error(err)
					}
					reply = strings.ReplaceAll(test.responses[min(len(keys), len(test.responses)-1)], "KEY", body.Key)
					keys = append(keys, body.Key)
				case "/v1/tasks/n/renew":
					reply = `{"code":"not_claimant","status":409}`
				}
				if strings.Contains(reply, `"code"`) {
					status = http.StatusConflict
				}
				return &http.Response{StatusCode: status, Header: http.Header{"Content-Type": {"application/json"}}, Body: io.NopCloser(strings.NewReader(reply)), Request: r}, nil
			})}))
			ran := false
			_, err := c.Once(t.Context(), "n", func(context.Context, *client.Claim) (string, error) { ran = true; return "", nil }, test.option)
			if !errors.Is(err, test.want) || ran != (test.want == nil) || len(slices.Compact(keys)) != len(test.responses) {
				t.Errorf("got the error %v with the keys %q; the function ran: %v", err, keys, ran)
			}
		})
	}
}
