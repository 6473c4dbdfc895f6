package client_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/client"
)

func TestOnceRunsOnceAndSharesResult(t *testing.T) {
	c, ctx := open(t, client.WithOwner("replica-1")), within(t)
	runs := make(chan struct{}, 3)
	release := make(chan struct{})
	work := func(ctx context.Context, claim *client.Claim) (string, error) {
		if err := claim.Progress(ctx, "half"); err != nil {
			t.Error(err)
		}
		runs <- struct{}{}
		<-release
		return "42 tables", claim.Err()
	}
	results := make(chan *client.Done, 3)
	for range 3 {
		go func() {
			d, err := c.Once(ctx, "migrate", work)
			if err != nil {
				t.Error(err)
			}
			results <- d
		}()
	}
	<-runs
	waitFor(t, func() bool { return must[*client.TaskInfo](t)(c.Task(ctx, "migrate")).QueueLength == 2 })
	if info := must[*client.TaskInfo](t)(c.Task(ctx, "migrate")); info.Status != client.TaskRunning || info.Progress != "half" || info.Owner != "replica-1" {
		t.Errorf("got the unexpected task %+v", info)
	}
	_, err := c.Once(ctx, "migrate", work, client.Wait(0))
	wantErr(t, err, client.ErrHeld)
	close(release)
	mine := 0
	for range 3 {
		d := <-results
		if d.Mine {
			mine++
		}
		if d.Result != "42 tables" || d.Owner != "replica-1" || d.Attempt != 1 {
			t.Errorf("got %+v", d)
		}
	}
	if mine != 1 || len(runs) != 0 {
		t.Errorf("got %d runs, want 1", mine)
	}
}

func TestOnceRecordsFailures(t *testing.T) {
	c, ctx := open(t), within(t)
	boom := errors.New("boom")
	fails := func(context.Context, *client.Claim) (string, error) { return "", boom }
	_, err := c.Once(ctx, "t", fails, client.MaxAttempts(2))
	wantErr(t, err, boom)
	_, err = c.Once(ctx, "t", func(_ context.Context, claim *client.Claim) (string, error) {
		if claim.Attempt != 2 || claim.LastError != "boom" {
			t.Errorf("attempt %d after %q", claim.Attempt, claim.LastError)
		}
		return "", boom
	}, client.MaxAttempts(2))
	wantErr(t, err, boom)
	_, err = c.Once(ctx, "t", fails, client.MaxAttempts(2))
	wantErr(t, err, client.ErrFailed)
	func() {
		defer func() {
			if recover() != "oops" {
				t.Error("the panic did not propagate")
			}
		}()
		_, _ = c.Once(ctx, "p", func(context.Context, *client.Claim) (string, error) { panic("oops") })
	}()
	if info := must[*client.TaskInfo](t)(c.Task(ctx, "p")); info.Status != client.TaskOpen || info.Error == "" {
		t.Errorf("after a panic: %+v", info)
	}
	_, err = c.Task(ctx, "none")
	wantErr(t, err, client.ErrNoTask)
	// invalid results, which must not prevent completion
	for i, result := range []string{strings.Repeat("x", 20<<10), "\x1b[1m", "\x00"} {
		name := fmt.Sprintf("done %d", i)
		works := func(context.Context, *client.Claim) (string, error) { return result, nil }
		_, err = c.Once(ctx, name, works, client.AtMostOnce())
		wantErr(t, err, client.ErrRefused)
		if info := must[*client.TaskInfo](t)(c.Task(ctx, name)); info.Status != client.TaskDone || info.Result != "" {
			t.Errorf("after %.9q: %+v", result, info)
		}
	}
	for i, why := range []string{"a\r\n\x1b[31mb\x00\xff", strings.Repeat("ö", 20<<10), "x" + strings.Repeat("ö", 20<<10)} {
		name := fmt.Sprintf("odd %d", i)
		_, err = c.Once(ctx, name, func(context.Context, *client.Claim) (string, error) { return "", errors.New(why) })
		if errors.Is(err, client.ErrRefused) {
			t.Errorf("%.9q cannot be reported: %v", why, err)
		}
		if info := must[*client.TaskInfo](t)(c.Task(ctx, name)); info.Status != client.TaskOpen || info.Error == "" {
			t.Errorf("after %.9q: %.99v", why, info)
		}
	}
}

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

func TestScheduledTasksRunOncePerPeriod(t *testing.T) {
	c, ctx := open(t), within(t)
	n := 0
	job := func(_ context.Context, claim *client.Claim) (string, error) {
		n++
		if !claim.SlotEnd.After(claim.SlotStart) {
			t.Errorf("slot %v to %v", claim.SlotStart, claim.SlotEnd)
		}
		return "", nil
	}
	for range 3 {
		_ = must[*client.Done](t)(c.Once(ctx, "nightly", job, client.Cron("30 2 * * *", "Europe/Zurich"), client.StartWithin(48*time.Hour)))
	}
	for range 2 { // a new task whose last scheduled time is long past
		done := must[*client.Done](t)(c.Once(ctx, "new", func(context.Context, *client.Claim) (string, error) {
			t.Error("a new task ran for a scheduled time that is long past")
			return "", nil
		}, client.Cron("0 0 29 2 *", "")))
		if !strings.HasPrefix(done.Result, "not run: the run of ") || !done.LeftOut || done.Mine {
			t.Errorf("got the unexpected result %+v", done)
		}
	}
	for range 3 {
		_ = must[*client.Done](t)(c.Once(ctx, "hourly", job, client.Every(1000*time.Hour)))
	}
	// With Keep, a missing record does not mean that the task is new.
	_ = must[*client.Done](t)(c.Once(ctx, "forgotten", job, client.Cron("0 0 29 2 *", ""), client.Keep(time.Second)))
	if n != 3 {
		t.Errorf("got %d runs of three jobs, want 3", n)
	}
	_, err := c.Once(ctx, "bad", job, client.Cron("whenever", ""))
	wantErr(t, err, client.ErrRefused)
}

// The first run of a new cron task may start up to 15 minutes late.
func TestFirstCronRunMayStartLate(t *testing.T) {
	t.Parallel()
	c, ctx := open(t), within(t)
	for late, wantRun := range map[time.Duration]bool{3 * time.Minute: true, 3 * time.Hour: false} {
		due := time.Now().UTC().Add(-late)
		run := func(context.Context, *client.Claim) (string, error) { return "ran", nil }
		cron := client.Cron(fmt.Sprintf("%d %d * * *", due.Minute(), due.Hour()), "")
		done := must[*client.Done](t)(c.Once(ctx, late.String(), run, cron))
		if done.Mine != wantRun || done.LeftOut == wantRun {
			t.Errorf("%v late: got %+v, want it to run: %v", late, done, wantRun)
		}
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
