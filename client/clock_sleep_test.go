package client

import (
	"testing"
	"time"
)

// fakeMac has the clocks that a sleepCounter reads.
type fakeMac struct {
	boot     time.Time
	gain     time.Duration
	isDenied bool // the boot time cannot be read

	// These affect only the next reading of the gain.
	pause     time.Duration // passes between reading the wall clock and the monotonic clock
	setDuring time.Duration // the clock is set by this much just before it
}

func (m *fakeMac) sleep(d time.Duration) { m.gain += d }

func (m *fakeMac) setClock(by time.Duration) {
	m.gain += by
	m.boot = m.boot.Add(by)
}

func (m *fakeMac) readBootTime() (time.Time, bool) {
	if m.isDenied {
		return time.Time{}, false
	}
	return m.boot, true
}

func (m *fakeMac) readGain() (time.Duration, bool) {
	m.setClock(m.setDuring)
	gain := m.gain - m.pause
	m.pause, m.setDuring = 0, 0
	return gain, true
}

func TestOnlySleepCountsOnAMac(t *testing.T) {
	mac := &fakeMac{boot: time.Unix(1_800_000_000, 0), gain: time.Hour}
	counter := sleepCounter{bootTime: mac.readBootTime, gain: mac.readGain}

	var before time.Duration
	for _, step := range []struct {
		name  string
		event func()
		want  time.Duration // by how much the total grows
	}{
		{"the first reading", func() {}, 0},
		{"sleep", func() { mac.sleep(time.Minute) }, time.Minute},
		{"the clock is set ahead", func() { mac.setClock(time.Hour) }, 0},
		{"the clock is set back", func() { mac.setClock(-time.Hour) }, 0},
		{"sleep, and the clock is set back", func() { mac.sleep(time.Minute); mac.setClock(-time.Hour) }, time.Minute},
		{"the clock is set during a reading", func() { mac.setDuring = time.Hour }, 0},
		{"the wall clock runs fast", func() { mac.gain += 5 * time.Millisecond }, 0},
		{"the wall clock has run slow for days", func() { mac.gain -= 10 * time.Second }, 0},
		{"a short sleep after that", func() { mac.sleep(5 * time.Second) }, 5 * time.Second},
		{"a pause during a reading", func() { mac.pause = time.Minute }, 0},
		{"the reading after that", func() {}, 0},
		{"sleep while the boot time is unknown", func() { mac.isDenied = true; mac.sleep(time.Minute) }, 0},
		{"the boot time is known again", func() { mac.isDenied = false }, time.Minute},
	} {
		step.event()
		total := counter.total()
		if got := total - before; got != step.want {
			t.Errorf("%s: the total has grown by %v, want %v", step.name, got, step.want)
		}
		before = total
	}
}
