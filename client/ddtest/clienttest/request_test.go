package clienttest

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/client"
	"github.com/doubledutch-lock/doubledutch/client/ddtest"
)

// Call and Stream reach routes that have no method of their own.
func TestCallAndStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const apiKey = "an-api-key-for-the-backup"
		server := ddtest.Start(t, ddtest.InMemory(), ddtest.APIKey(apiKey))
		c, ctx := dial(t, server, client.WithAPIKey(apiKey), client.WithRetryTimeout(-1)), within(t)
		l := must[*client.Lease](t)(c.Lock(ctx, "a/b"))
		defer unlock(t, l)
		var lock struct{ Hold struct{ Token uint64 } }
		got := must[[]byte](t)(c.Call(ctx, client.Request{Path: "/v1/locks/a%2Fb", Key: l.Key()}))
		if err := json.Unmarshal(got, &lock); err != nil || lock.Hold.Token != l.Token() {
			t.Errorf("%v, %s", err, got)
		}
		must[[]byte](t)(c.Call(ctx, client.Request{Method: "PUT", Path: "/v1/limits/x", Body: map[string]int{"slots": 3}}))
		_, err := c.Call(ctx, client.Request{Method: "DELETE", Path: "/v1/limits/y"})
		var p *client.Problem
		if !errors.As(err, &p) || !strings.Contains(string(p.Document), p.Code) || p.Code == "" {
			t.Errorf("%v, %+v", err, p)
		}
		_, err = c.Stream(ctx, client.Request{Method: "POST", Path: "/v1/locks"})
		wantErr(t, err, client.ErrRefused)
		_, err = c.Stream(ctx, client.Request{Path: "/nowhere"})
		wantErr(t, err, client.ErrRefused)
		body := must[io.ReadCloser](t)(c.Stream(ctx, client.Request{Path: "/v1/cluster/backup"}))
		if n, err := io.Copy(io.Discard, body); err != nil || n == 0 {
			t.Errorf("%d bytes, %v", n, err)
		}
		if err := body.Close(); err != nil {
			t.Error(err)
		}
	})
}

// A claim from Client.Claim is ended explicitly.
func TestClaim(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := open(t), within(t)
		var raw json.RawMessage
		claim, done, err := c.Claim(ctx, "job", client.Answer(&raw))
		if err != nil || done != nil || !strings.Contains(string(raw), claim.Key()) {
			t.Fatal(claim, done, err)
		}
		if _, _, err := c.Claim(ctx, "job", client.Wait(0), client.Answer(&raw)); !errors.Is(err, client.ErrHeld) || !strings.Contains(string(raw), `"running"`) {
			t.Errorf("%v, %s", err, raw)
		}
		waits, stop := context.WithCancel(ctx)
		go func() {
			synctest.Wait() // until the claim below is queued
			stop()
		}()
		if _, _, err := c.Claim(waits, "job", client.Answer(&raw)); !errors.Is(err, context.Canceled) || raw != nil {
			t.Errorf("%v, %s", err, raw)
		}
		if err := claim.Fail(ctx, errors.New("disk")); err != nil {
			t.Error(err)
		}
		if claim, _, err = c.Claim(ctx, "job"); err != nil || claim.LastError != "disk" {
			t.Fatal(claim, err)
		}
		if err := claim.Complete(ctx, "all"); err != nil {
			t.Error(err)
		}
		if claim, done, err = c.Claim(ctx, "job"); claim != nil || err != nil || done.Result != "all" {
			t.Error(claim, done, err)
		}
	})
}

// A lock in another process's session ends with that session.
func TestInSessionOf(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := open(t), within(t)
		s := must[*client.Session](t)(c.Open(ctx, client.TTL(hang)))
		l := must[*client.Lease](t)(c.Lock(ctx, "x", client.InSessionOf(s.ID())))
		if err := s.End(ctx); err != nil {
			t.Error(err)
		}
		wantErr(t, l.Unlock(ctx), client.ErrLost)
		unlock(t, must[*client.Lease](t)(c.TryLock(ctx, "x")))
	})
}

// The session's TTL may have been raised for a moment, so it counts only as far as the caller expects it.
func TestTTLInSessionOf(t *testing.T) {
	for _, test := range []struct{ given, want time.Duration }{
		{given: 0, want: client.DefaultTTL},
		{given: 5 * time.Minute, want: 5 * time.Minute},
		{given: time.Hour, want: 10 * time.Minute},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, ctx := open(t), within(t)
			s := must[*client.Session](t)(c.Open(ctx, client.TTL(10*time.Minute)))
			inSession, ttl := client.InSessionOf(s.ID()), client.TTL(test.given)

			lease := must[*client.Lease](t)(c.Lock(ctx, "x", inSession, ttl))
			claim, _, err := c.Claim(ctx, "job", inSession, ttl)
			if err != nil {
				t.Fatal(err)
			}

			for _, left := range []time.Duration{lease.Remaining(), claim.Remaining()} {
				if left < test.want*9/10 || left > test.want {
					t.Errorf("with the TTL %v, got %v left, want nearly %v", test.given, left, test.want)
				}
			}
			if err := s.End(ctx); err != nil {
				t.Error(err)
			}
		})
	}
}
