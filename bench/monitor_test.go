package main

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

var healthy = probe{CPU: 1000, Sync: 200}

func TestOnlySlowProbesCauseARepetition(t *testing.T) {
	slow := probe{CPU: 1600, Sync: 200}
	for _, row := range []struct {
		name         string
		probes       []probe // the last one persists
		measurements int
		waited       time.Duration
	}{
		{"a healthy machine", []probe{healthy}, 1, 0},
		{"ordinary variation", []probe{{CPU: 1500, Sync: 400}}, 1, 0},
		{"a faster machine", []probe{{CPU: 100, Sync: 20}}, 1, 0},
		{"a slow CPU before", []probe{slow, healthy}, 2, time.Second},
		{"a slow CPU after", []probe{healthy, slow, healthy}, 2, time.Second},
		{"a slow disk", []probe{healthy, {CPU: 1000, Sync: 410}, healthy}, 2, time.Second},
		{"a disturbance that outlasts the measurement", []probe{slow, slow, slow, slow, healthy}, 2, 3 * time.Second},
		{"a disturbance that does not end", []probe{slow}, 2, time.Minute},
	} {
		t.Run(row.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := monitorWith(t, row.probes...)
				begun := time.Now()
				measurements := 0
				got, err := monitored(t.Context(), m, func() (*cycleRun, error) {
					measurements++
					return &cycleRun{ServerCPU: float64(measurements)}, nil // the repetition is worse
				})
				if err != nil || measurements != row.measurements {
					t.Fatalf("measured %d times with error %v, want %d times", measurements, err, row.measurements)
				}
				if got.ServerCPU != float64(measurements) {
					t.Errorf("kept measurement %v, want the last one", got.ServerCPU)
				}
				if waited := time.Since(begun); waited != row.waited {
					t.Errorf("waited for %v, want %v", waited, row.waited)
				}
				if m.Measurements != 1 || m.Repeated != row.measurements-1 || got.Conditions.Repeated != (row.measurements == 2) {
					t.Errorf("counted %d measurements and %d repetitions, with conditions %+v", m.Measurements, m.Repeated, got.Conditions)
				}
			})
		})
	}
}

func TestFailedMeasurementIsNotRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := monitorWith(t, probe{CPU: 9000, Sync: 9000})
		broken := errors.New("the server has crashed")
		_, err := monitored(t.Context(), m, func() (*cycleRun, error) { return nil, broken })
		if !errors.Is(err, broken) || m.Repeated != 0 {
			t.Errorf("got error %v after %d repetitions", err, m.Repeated)
		}
	})
}

func TestPageCountsRepetitions(t *testing.T) {
	r := sample()
	r.Monitor = &monitor{Measurements: 250, Repeated: 3}
	if want := "the machine was disturbed: 3 of 250."; !strings.Contains(r.summary(), want) {
		t.Errorf("the page does not have %q:\n%s", want, r.summary())
	}
}

// monitorWith returns a monitor that has started on a healthy machine, and will get these probes next.
func monitorWith(t *testing.T, probes ...probe) *monitor {
	m := startMonitor(t.Context(), func() probe { return healthy })
	m.probeMachine = func() probe {
		next := probes[0]
		if len(probes) > 1 {
			probes = probes[1:]
		}
		return next
	}
	return m
}
