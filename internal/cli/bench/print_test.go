package bench

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/loadgen"
)

func TestBenchNumbers(t *testing.T) {
	for seconds, want := range map[float64]string{0: "0ns", 850e-9: "850ns", 83.14e-6: "83.1µs", 1.236e-3: "1.24ms", 12.34: "12.3s", 123.4: "123s", 1234: "1234s"} {
		if got := formatLatency(seconds); got != want {
			t.Errorf("%g is %s, want %s", seconds, got, want)
		}
	}
	for n, want := range map[float64]string{0: "0", 999: "999", 1000: "1,000", 1234567.8: "1,234,568", -1234: "-1,234", -123: "-123"} {
		if got := grouped(n); got != want {
			t.Errorf("%g is %s, want %s", n, got, want)
		}
	}
}

func TestBenchProgress(t *testing.T) {
	var out bytes.Buffer
	p := &progress{enabled: true, out: &out}
	p.show(loadgen.Moment{Phase: "pairs", WarmingUp: true, Elapsed: time.Second, Planned: 2 * time.Second})
	p.show(loadgen.Moment{Phase: "take", Elapsed: 3 * time.Second, Recent: 12345, Errors: 7, Latency: loadgen.Latency{P50: 1e-3, P99: 2e-3}})
	p.println("stopping")
	p.clear()
	if got, want := strings.ReplaceAll(out.String(), "\r\x1b[K", "|"), "|pairs 1s of 2s, warming up|take 3s  12,345/s  p50 1.00ms  p99 2.00ms  errors 7|stopping\n|"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	silent := &progress{out: &out}
	out.Reset()
	silent.show(loadgen.Moment{})
	silent.println("x")
	if out.Len() != 0 {
		t.Errorf("without a terminal it printed %q", out.String())
	}
}
