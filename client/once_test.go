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

	"github.com/doubledutch-lock/doubledutch/client"
)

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
