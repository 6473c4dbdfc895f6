package clienttest

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/client"
)

func TestJobLogsItsDescriptionOnce(t *testing.T) {
	for name, test := range map[string]struct{ expression, want string }{
		"ordinary": {"0 9 * * MON", `level=DEBUG msg="doubledutch client: job is scheduled" task=job description="Next times`},
		"warning": {
			"0 9 ? * 2-6",
			`level=WARN msg="doubledutch client: job is scheduled, but may not run as intended" task=job description="The weekday`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var jobs jobRecorder
				verbose := slog.New(slog.NewTextHandler(&jobs, &slog.HandlerOptions{Level: slog.LevelDebug}))
				server := serve(t)
				schedule(t, dial(t, server, client.WithLogger(verbose)), "job", succeed, client.Cron(test.expression, ""))

				time.Sleep(3 * askInterval)
				outage := server.Every(due).Lose()
				time.Sleep(time.Minute)
				outage.Stop()
				time.Sleep(3 * askInterval)

				jobs.wantLogged(t, test.want, 1)
				jobs.wantLogged(t, "job is scheduled", 1)
			})
		})
	}
}
