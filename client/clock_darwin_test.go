package client

import (
	"testing"
	"time"
)

func TestSleepCountsButSettingTheClockDoesNot(t *testing.T) {
	first := time.Unix(1_800_000_000, 0)
	later, earlier := first.Add(time.Hour), first.Add(-time.Hour)

	for name, test := range map[string]struct {
		bootTimes []time.Time // in the order of the readings
		gain      time.Duration
		want      time.Duration
	}{
		"sleep":                    {[]time.Time{first, first}, time.Minute, time.Minute},
		"set forward":              {[]time.Time{later, later}, time.Hour, 0},
		"set back, and sleep":      {[]time.Time{earlier, earlier}, time.Minute - time.Hour, time.Minute},
		"set between the readings": {[]time.Time{first, later, later, later}, time.Hour, 0},
		"unknown boot time":        {[]time.Time{{}}, time.Hour, 0},
	} {
		t.Run(name, func(t *testing.T) {
			bootTime := func() time.Time {
				next := test.bootTimes[0]
				test.bootTimes = test.bootTimes[1:]
				return next
			}

			if got := sleptSince(first, bootTime, func() time.Duration { return test.gain }); got != test.want {
				t.Errorf("slept for %v, want %v", got, test.want)
			}
		})
	}
}

func TestBootTimeIsPlausible(t *testing.T) {
	if uptime := time.Since(readBootTime()); uptime <= 0 || uptime > 10*365*24*time.Hour {
		t.Errorf("the machine has been up for %v", uptime)
	}
}
