package fsm

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

func TestLargerTableIsCheckedLessOften(t *testing.T) {
	for leases, want := range map[int][]uint64{0: {7, 14, 21, 28}, 10: {12, 24}, 100: nil} {
		var fatalAt []uint64
		var f *FSM
		f = New(Options{Schema: command.Current, Fatal: func(error) { fatalAt = append(fatalAt, f.index) }})
		f.invariants = &invariantSampler{check: func(*locktable.Table) error { return errors.New("two holders") }}

		var acquires []*command.Command
		for i := range leases {
			name := fmt.Sprintf("%032d", i)
			acquires = append(acquires, command.FromAcquire(&command.Acquire{Name: name, Key: name, Ttl: int64(time.Minute)}))
		}
		f.ApplyUnlogged(1, acquires)
		for range 29 {
			f.ApplyUnlogged(1, nil)
		}

		if !slices.Equal(fatalAt, want) {
			t.Errorf("with %d leases, a violation was fatal after the entries %v, want %v", leases, fatalAt, want)
		}
	}
}
