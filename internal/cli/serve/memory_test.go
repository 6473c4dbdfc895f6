package serve

import (
	"math"
	"strings"
	"testing"
)

func TestDefaultLimitsFollowTheMemory(t *testing.T) {
	const mebibyte, gibibyte = 1 << 20, 1 << 30
	for name, test := range map[string]struct {
		memory             uint64
		flags              string
		taskMemory         uint64
		locks, connections int
	}{
		"less than the reserve": {60 * mebibyte, "", 10 * mebibyte, 10_000, 250},
		"a node with 256 MiB":   {210 * mebibyte, "", 35 * mebibyte, 10_000, 250},
		"a node with 1 GiB":     {900 * mebibyte, "", 180 * mebibyte, 89_600, 2_800},
		"a large machine":       {100 * gibibyte, "", 384 * mebibyte, 2_000_000, 20_000},
		"unknown memory":        {math.MaxInt64, "", 384 * mebibyte, 2_000_000, 20_000},

		"one explicit limit":    {900 * mebibyte, "--max-locks 5000000", 180 * mebibyte, 5_000_000, 2_800},
		"explicit upper bounds": {900 * mebibyte, "--max-task-memory 0 --max-locks 2000000 --max-connections 20000", 0, 2_000_000, 20_000},
	} {
		t.Run(name, func(t *testing.T) {
			line, err := parse(t, strings.Fields("serve "+test.flags)...)
			if err != nil {
				t.Fatal(err)
			}
			s := &line.Serve

			s.fitMemory(test.memory)

			locks := int(s.settings().GetMaxLocks())
			if uint64(s.MaxTaskMemory) != test.taskMemory || locks != test.locks || s.MaxConnections != test.connections {
				t.Errorf("got %v, want %d, %d and %d", s.limitAttrs(), test.taskMemory, test.locks, test.connections)
			}
		})
	}
}

func TestDefaultLimitsOnWaitersSessionsAndLeases(t *testing.T) {
	const mebibyte, gibibyte = 1 << 20, 1 << 30
	for name, test := range map[string]struct {
		memory           uint64
		flags            string
		waiters          int
		sessions, leases uint32
	}{
		"a node with 256 MiB": {225 * mebibyte, "", 1000, 2000, 13_000},
		"a node with 1 GiB":   {900 * mebibyte, "", 5600, 11_200, 106_400},
		"a large machine":     {200 * gibibyte, "", 1_000_000, 1_000_000, 4_000_000},
		"unknown memory":      {math.MaxInt64, "", 1_000_000, 1_000_000, 4_000_000},

		"more connections": {900 * mebibyte, "--max-connections 20000", 20_000, 20_000, 149_600},
		"more locks":       {900 * mebibyte, "--max-locks 500000", 5600, 11_200, 516_800},
		"fewer locks":      {900 * mebibyte, "--max-locks 1", 5600, 11_200, 106_400},
		"explicit limits":  {900 * mebibyte, "--max-waiters 1 --max-sessions 2 --max-leases 3", 1, 2, 3},
	} {
		t.Run(name, func(t *testing.T) {
			line, err := parse(t, strings.Fields("serve "+test.flags)...)
			if err != nil {
				t.Fatal(err)
			}
			s := &line.Serve

			s.fitMemory(test.memory)

			settings := s.settings()
			if s.MaxWaiters != test.waiters || settings.GetMaxSessions() != test.sessions || settings.GetMaxClaims() != test.leases {
				t.Errorf("got %v, want %d, %d and %d", s.limitAttrs(), test.waiters, test.sessions, test.leases)
			}
		})
	}
}

// The limit on text rejects locks too, so tasks must reach their own limit well before it.
func TestDefaultTaskMemoryLeavesTextForLocks(t *testing.T) {
	line, err := parse(t, "serve")
	if err != nil {
		t.Fatal(err)
	}
	s := &line.Serve

	s.fitMemory(1 << 40)

	if tasks, text := uint64(s.MaxTaskMemory), s.settings().GetMaxTextBytes(); tasks == 0 || tasks > text*3/4 {
		t.Errorf("the default is %d bytes, want at most three quarters of the %d bytes of text", tasks, text)
	}
}
