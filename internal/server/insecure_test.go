package server

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestInsecureWarnsEveryHour(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		logs := &bytes.Buffer{}
		s := &Server{log: slog.New(slog.NewTextHandler(logs, nil)), ended: make(chan struct{}), config: Config{Listen: ":80"}}
		done := make(chan struct{})
		go func() { defer close(done); s.repeat(warnInterval, func() { s.warnInsecure(riskOf(false, true)) }) }()
		time.Sleep(2*time.Hour + time.Minute)
		close(s.ended)
		<-done
		if n := strings.Count(logs.String(), "--insecure"); n != 3 {
			t.Errorf("%d warnings in two hours, want 3", n)
		}
		if strings.Contains(logs.String(), "can reach this address") {
			t.Errorf("the warning ignores the API key: %s", logs)
		}
	})
}
