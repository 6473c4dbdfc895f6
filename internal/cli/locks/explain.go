package locks

import (
	"fmt"
	"time"

	dd "github.com/doubledutch-lock/doubledutch/client"
	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

// lockDetails is what the server says of a lock, except its holders and its queue.
type lockDetails struct {
	Expected  *float64        `json:"expected_wait"` // seconds, for a client that comes now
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

// releaseRequest is a request to the holders.
type releaseRequest struct {
	cmdutil.Caller
	Reason string    `json:"reason"`
	Since  time.Time `json:"since"`
	Within float64   `json:"within"` // seconds
	DueIn  float64   `json:"due_in"` // seconds
}

// queuePosition is the caller's own place in the queue.
type queuePosition struct {
	Position  int      `json:"position"`
	Expected  *float64 `json:"expected_wait"` // seconds
	GivesUpIn *float64 `json:"gives_up_in"`   // seconds
}

// estimate is a guess in seconds as a person reads it, or a dash for none.
func estimate(seconds *float64) string {
	if seconds == nil {
		return "-"
	}
	return "~" + cmdutil.FormatSeconds(*seconds)
}

// remarks say what the tables do not show. mine: the caller has sent a key.
func (e *lockDetails) remarks(mine bool) []string {
	var out []string
	for _, a := range e.Attention {
		out = append(out, "Attention: "+a.Text+" "+a.Advice)
	}
	if e.Expected != nil {
		out = append(out, fmt.Sprintf("A new client may have to wait about %s, judging by earlier holds.", cmdutil.FormatSeconds(*e.Expected)))
	}
	if a := e.Asked; a != nil {
		out = append(out, a.summary())
	}
	for i := range e.WaitsFor {
		out = append(out, waitStepText(&e.WaitsFor[i]))
	}
	switch {
	case e.InCircle:
		out = append(out, "They wait for each other: one of them has to give up.")
	case e.WaitsMore:
		out = append(out, "... and so on")
	}
	if mine {
		out = append(out, e.ownStatus())
	}
	return out
}

func (a *releaseRequest) summary() string {
	return fmt.Sprintf("%s asked for the lock at %s, within %s (%s left): %s", cmdutil.OwnerName(a.Label()), cmdutil.FormatTime(a.Since), cmdutil.FormatSeconds(a.Within), cmdutil.FormatSeconds(a.DueIn), a.Reason)
}

func waitStepText(w *dd.WaitStep) string {
	text := fmt.Sprintf("%s waits for %q", cmdutil.OwnerName(w.Owner), w.WaitsFor)
	switch {
	case w.WaitsFor == "":
		return "somebody waits for a lock that you may not see"
	case w.Queued:
		return text + ", behind " + cmdutil.OwnerName(w.HeldBy) + " in the queue"
	case w.Token == 0:
		return text + ", which nobody holds yet"
	}
	return fmt.Sprintf("%s, held by %s (token %d)", text, cmdutil.OwnerName(w.HeldBy), w.Token)
}

// ownStatus describes the caller's own hold or place.
func (e *lockDetails) ownStatus() string {
	switch {
	case e.Hold != nil:
		return fmt.Sprintf("You hold it (token %d) since %s; the hold expires in %s unless renewed.", e.Hold.Token, cmdutil.FormatTime(e.Hold.Since), cmdutil.FormatSeconds(e.Hold.ExpiresIn))
	case e.Place == nil:
		return "Your key neither holds this lock nor waits for it."
	}
	text := fmt.Sprintf("Your place in the queue is %d", e.Place.Position)
	if e.Place.Expected != nil {
		text += ", for about another " + cmdutil.FormatSeconds(*e.Place.Expected)
	}
	if e.Place.GivesUpIn != nil {
		text += "; your wait runs out in " + cmdutil.FormatSeconds(*e.Place.GivesUpIn)
	}
	return text + "."
}
