package client

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
)

func TestObserveYieldsEachChangeOnceAndThenItsError(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		const vacant = `{"held":false}`
		ledBy := func(token int) string { return fmt.Sprintf(`{"held":true,"holders":[{"token":%d}]}`, token) }
		s := &script{streams: []stream{
			{text: strings.Repeat(event(1, "granted"), 6), silent: true},
			{text: vacant},
			{text: vacant},
			{text: ledBy(7)},
			{text: ledBy(7)},
			{text: ledBy(8)},
			{text: vacant},
			{status: 400, text: `{"code":"invalid_request"}`},
		}}

		var terms []string
		var lastErr error
		for leader, err := range b.client(WithHTTPClient(&http.Client{Transport: s})).Observe(t.Context(), "x") {
			switch {
			case err != nil:
				lastErr = err
			case leader == nil:
				terms = append(terms, "none")
			default:
				terms = append(terms, fmt.Sprint(leader.Token))
			}
		}

		if got, want := strings.Join(terms, " "), "none 7 8 none"; got != want {
			t.Errorf("got the terms %q, want %q", got, want)
		}
		wantErr(t, lastErr, ErrRefused)
	})
}

func TestObserveYieldsTheErrorOfItsWatch(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		var lastErr error
		for _, err := range b.client(WithHTTPClient(&http.Client{Transport: &script{}})).Observe(t.Context(), "x") {
			lastErr = err
		}

		wantErr(t, lastErr, ErrUnavailable)
	})
}
