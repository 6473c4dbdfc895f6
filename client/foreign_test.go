package client

import (
	"context"
	"net/http"
	"testing"
	"time"
)

// A proxy or another service may respond with status 200 and some JSON.
func TestSuccessThatIsNotTheServersConfirmsNothing(t *testing.T) {
	claimOf := func(key string) map[string]any {
		return map[string]any{"status": "claimed", "key": key, "reserved": true, "token": 1, "ttl": 3600, "expires_in": 3600}
	}
	start := func(ctx context.Context, claim *Claim) error { return claim.Start(ctx) }
	complete := func(ctx context.Context, claim *Claim) error { return claim.Complete(ctx, "") }
	claimAnother := func(ctx context.Context, claim *Claim) error {
		_, _, err := claim.client.Claim(ctx, "another")
		return err
	}
	open := func(ctx context.Context, claim *Claim) error {
		_, err := claim.client.Open(ctx, TTL(time.Hour))
		return err
	}
	lockAll := func(ctx context.Context, claim *Claim) error {
		_, err := claim.client.LockAll(ctx, []string{"a", "b"}, Key(claim.Key()), Wait(time.Second))
		return err
	}
	verify := func(ctx context.Context, claim *Claim) error {
		_, err := claim.client.Verify(ctx, "a", 1)
		return err
	}
	verifyAll := func(ctx context.Context, claim *Claim) error {
		_, err := claim.client.VerifyAll(ctx, []NameToken{{"a", 1}, {"b", 2}})
		return err
	}
	key := NewKey()
	partialGrant := map[string]any{"key": key, "token": 1, "ttl": 30, "expires_in": 30, "names": []any{map[string]any{"name": "a"}}}

	for name, test := range map[string]struct {
		call func(context.Context, *Claim) error
		body map[string]any
	}{
		"a start":                     {start, map[string]any{"status": "ok"}},
		"a start with a wrong type":   {start, map[string]any{"expires_in": 30, "token": "1"}},
		"a completion":                {complete, map[string]any{"status": "ok"}},
		"the claim of another key":    {claimAnother, claimOf(key)},
		"a session":                   {open, map[string]any{"expires_in": 3600}},
		"a grant of too few locks":    {lockAll, partialGrant},
		"a verdict with a wrong type": {verify, map[string]any{"valid": "yes"}},
		"too few verdicts":            {verifyAll, map[string]any{"results": []any{map[string]any{"valid": true}}}},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, b *fixture) {
				respondWith := func(body map[string]any) {
					b.net.set(func(string, *http.Request) fault { return fault{response: &fakeResponse{200, body}} })
				}
				respondWith(claimOf(key))
				claim, _, err := b.client().Claim(t.Context(), "t", Key(key), Reserve())
				if err != nil {
					t.Fatal(err)
				}
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()

				respondWith(test.body)

				err = test.call(ctx, claim)
				if err == nil {
					t.Error("the call has succeeded")
				}
				wantNot(t, err, ErrRefused)
			})
		})
	}
}
