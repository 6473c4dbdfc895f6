package diagnostics

import "fmt"

func (a *analysis) polls() {
	polls := a.incidents.Polls
	if polls < manyPolls {
		return
	}

	a.add(Polling, 100+float64(min(polls, 9999))/100,
		fmt.Sprintf("%d try-lock requests failed in the last hour", polls),
		fmt.Sprintf("Clients are polling: %d try-lock requests failed in the last hour, most recently from %s.",
			polls, Owner(a.incidents.PollOwner)),
		"Wait in the queue instead (wait, or timeout in the text and classic APIs). It is fair and takes only one request.",
		Figure{"polls", float64(polls)})
}
