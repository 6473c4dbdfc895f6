package locks

import (
	"fmt"
	"time"

	dd "github.com/doubledutch-lock/doubledutch/client"
	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

// lockDetails holds the diagnostic fields of a lockResponse.
type lockDetails struct {
	Expected  *float64        `json:"expected_wait"` // seconds, for a new waiter
	Asked     *releaseRequest `json:"asked"`
	WaitsFor  []dd.WaitStep   `json:"waits_for"`
	InCircle  bool            `json:"waits_in_circle"`
	WaitsMore bool            `json:"waits_cut_off"`
	Hold      *holderResponse `json:"hold"`
	Place     *queuePosition  `json:"place"`
	Attention []struct {
		Text   string `json:"text"`
		Advice string `json:"advice"`
	} `json:"attention"`
}

// releaseRequest is a request from "ask" that the holders release the lock.
type releaseRequest struct {
	cmdutil.Caller
	Reason string    `json:"reason"`
	Since  time.Time `json:"since"`
	Within float64   `json:"within"` // seconds
	DueIn  float64   `json:"due_in"` // seconds
}

// queuePosition is the caller's own position in the queue.
type queuePosition struct {
	Position  int      `json:"position"`
	Expected  *float64 `json:"expected_wait"` // seconds
	GivesUpIn *float64 `json:"gives_up_in"`   // seconds
}

// estimate formats an estimated duration, or returns a dash if there is none.
func estimate(seconds *float64) string {
	if seconds == nil {
		return "-"
	}
	return "~" + cmdutil.FormatSeconds(*seconds)
}

// remarks returns the lines that follow the tables of "show". hasKey is true if the caller has passed
// a lock key.
func (e *lockDetails) remarks(hasKey bool) []string {
	var lines []string
	for _, finding := range e.Attention {
		lines = append(lines, "Attention: "+finding.Text+" "+finding.Advice)
	}
	if e.Expected != nil {
		lines = append(lines, fmt.Sprintf("Expected wait for a new client, based on past leases: %s.",
			cmdutil.FormatSeconds(*e.Expected)))
	}
	if asked := e.Asked; asked != nil {
		lines = append(lines, asked.summary())
	}

	for i := range e.WaitsFor {
		lines = append(lines, waitStepText(&e.WaitsFor[i]))
	}
	switch {
	case e.InCircle:
		lines = append(lines, "This is a deadlock: one of these clients has to give up.")
	case e.WaitsMore:
		lines = append(lines, "... (the chain continues)")
	}

	if hasKey {
		lines = append(lines, e.ownStatus())
	}
	return lines
}

func (a *releaseRequest) summary() string {
	return fmt.Sprintf("%s asked at %s for the lock to be released within %s (%s left): %s",
		cmdutil.OwnerName(a.Label()), cmdutil.FormatTime(a.Since),
		cmdutil.FormatSeconds(a.Within), cmdutil.FormatSeconds(a.DueIn), a.Reason)
}

func waitStepText(step *dd.WaitStep) string {
	text := fmt.Sprintf("%s waits for %q", cmdutil.OwnerName(step.Owner), step.WaitsFor)
	switch {
	case step.WaitsFor == "":
		return "a client waits for a lock that you have no permission to read"
	case step.Via != "":
		return fmt.Sprintf("%s, blocked on %q by %s", text, step.Via, cmdutil.OwnerName(step.HeldBy))
	case step.Queued:
		return text + ", behind " + cmdutil.OwnerName(step.HeldBy) + " in the queue"
	case step.Token == 0:
		return text + ", which has no holder yet"
	}
	return fmt.Sprintf("%s, held by %s (fencing token %d)", text, cmdutil.OwnerName(step.HeldBy), step.Token)
}

// ownStatus describes the caller's own lease or queue position.
func (e *lockDetails) ownStatus() string {
	switch {
	case e.Hold != nil:
		return fmt.Sprintf("You hold it (fencing token %d) since %s; the lease expires in %s unless renewed.",
			e.Hold.Token, cmdutil.FormatTime(e.Hold.Since), cmdutil.FormatSeconds(e.Hold.ExpiresIn))
	case e.Place == nil:
		return "Your lock key neither holds this lock nor waits for it."
	}

	text := fmt.Sprintf("Your queue position is %d", e.Place.Position)
	if e.Place.Expected != nil {
		text += ", with an expected wait of " + cmdutil.FormatSeconds(*e.Place.Expected)
	}
	if e.Place.GivesUpIn != nil {
		text += "; your request times out in " + cmdutil.FormatSeconds(*e.Place.GivesUpIn)
	}
	return text + "."
}
