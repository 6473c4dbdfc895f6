package locks

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestStateNamesALockDelay(t *testing.T) {
	for response, want := range map[string]string{
		`{"blocked_for":30}`:                            "blocked by a lock delay for 30s, 0 waiting",
		`{"blocked_for":30,"holder_count":1}`:           "held, 0 waiting, blocked by a lock delay for 30s",
		`{"blocked_for":30,"slots":3}`:                  "0 waiting, blocked by a lock delay for 30s",
		`{"blocked_for":30,"slots":3,"holder_count":1}`: "0 waiting, blocked by a lock delay for 30s",
		`{"holder_count":1}`:                            "held, 0 waiting",
	} {
		var lock lockResponse
		if err := json.Unmarshal([]byte(response), &lock); err != nil {
			t.Fatal(err)
		}
		if got := lock.state(); !strings.HasSuffix(got, want) {
			t.Errorf("%s: got %q, want it to end with %q", response, got, want)
		}
	}
}
