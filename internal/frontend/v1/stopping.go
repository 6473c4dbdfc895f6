package v1

import (
	"net/http"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// Four routes end the leases of other clients: a force-release, the stop of an attempt, the deletion of
// a running task, and the end of an access token's sessions. By default they only make those leases
// stopping: the holder can no longer renew, but keeps its locks until it releases them or they expire.
// The response is then 202, and says how long that can take. With "now", the leases end at once.

// asNow reads the parameter "now".
func asNow(into *bool) func(string) error { return asChoice(into, "true", "false") }

// timeToStop returns how long the stopping leases that a command has left can remain, or 0 if there
// are none.
func timeToStop(outcome *locktable.Outcome) time.Duration {
	return max(0, outcome.Deadline.Sub(outcome.Now))
}

// respondEnded completes the object in b, and sends it. expiresIn is as for timeToStop.
func respondEnded(call *call, b []byte, expiresIn time.Duration) error {
	if expiresIn == 0 {
		call.Buf = append(b, '}')
		return call.JSON(http.StatusOK)
	}

	call.Buf = append(appendMillisUp(b, `,"expires_in":`, expiresIn), '}')
	return call.JSON(http.StatusAccepted)
}

// appendStopping appends who has told a holder to stop and why, unless stop is nil.
func appendStopping(b []byte, stop *locktable.Stop) []byte {
	if stop == nil {
		return b
	}
	b = appendString(b, `,"stopping":{"reason":`, stop.Reason)
	b = appendText(b, "by", locktable.DisplayOwner(stop.By))
	return append(b, '}')
}
