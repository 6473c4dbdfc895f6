//go:build linux || darwin

package supervise

import (
	"errors"
	"io"
	"testing"
)

// The guardian's final report can cross a new deadline from the wrapper.
func TestReceiveFinalReportAfterPeerClosesWithUnreadMessage(t *testing.T) {
	t.Parallel()
	mine, its, err := newSocketPair()
	if err != nil {
		t.Fatal(err)
	}
	defer mine.close()
	if err := errors.Join(mine.send(&instruction{KillAt: 1}), its.send(&report{Gone: &Outcome{Code: 7}})); err != nil {
		t.Fatal(err)
	}
	its.close()
	var r report
	if err := mine.receive(&r, 0); err != nil || r.Gone == nil || r.Gone.Code != 7 {
		t.Errorf("got the report %+v, %v; want code 7", r, err)
	}
	if err := mine.receive(&r, 0); !errors.Is(err, io.EOF) {
		t.Errorf("got %v after the report, want EOF", err)
	}
}
