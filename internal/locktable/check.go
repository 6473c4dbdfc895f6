package locktable

import (
	"errors"
	"fmt"
	"strconv"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

// CheckName validates a lock name: 1 to Settings.MaxName bytes of UTF-8 without control characters,
// and neither "." nor "..".
func CheckName(settings *command.Settings, name string) error {
	return checkName(settings, "the lock's name", name)
}

func checkName(settings *command.Settings, what, name string) error {
	switch {
	case name == "":
		return errors.New(what + " is empty")
	case len(name) > int(settings.GetMaxName()):
		return errors.New(what + " is longer than " + strconv.Itoa(int(settings.GetMaxName())) + " bytes")
	case name == "." || name == "..":
		return errors.New(what + ` must not be "." or ".."`)
	}
	return checkText(what, name, false)
}

// checkText rejects invalid UTF-8 and control characters. With lines, it allows tabs and line
// breaks.
func checkText(what, text string, lines bool) error {
	for i := 0; i < len(text); i++ {
		if c := text[i]; c < ' ' || c >= 0x7f {
			return checkUnicode(what, text, lines)
		}
	}
	return nil
}

func checkUnicode(what, text string, lines bool) error {
	if !utf8.ValidString(text) {
		return errors.New(what + " is not valid UTF-8")
	}
	for _, r := range text {
		if lines && (r == '\n' || r == '\t' || r == '\r') {
			continue
		}
		if unicode.IsControl(r) {
			return errors.New(what + " contains a control character")
		}
	}
	return nil
}

// CheckTTL validates a TTL.
func CheckTTL(settings *command.Settings, ttl time.Duration) error {
	return checkDuration("the ttl", ttl, MinTTL, settings.GetMaxTtl())
}

func checkDuration(what string, d, least time.Duration, most int64) error {
	if d < least || int64(d) > most {
		return fmt.Errorf("%s must be between %s and %s seconds", what, seconds(least), seconds(time.Duration(most)))
	}
	return nil
}

func seconds(d time.Duration) string { return strconv.FormatFloat(d.Seconds(), 'f', -1, 64) }

// checkOwner validates the owner and metadata with which a client describes itself.
func checkOwner(settings *command.Settings, owner, metadata string) error {
	owner, err := checkIdentity(owner)
	if err != nil {
		return err
	}

	if len(owner) > int(settings.GetMaxOwner()) {
		return errors.New("the owner is longer than " + strconv.Itoa(int(settings.GetMaxOwner())) + " bytes")
	}
	if len(metadata) > int(settings.GetMaxMetadata()) {
		return errors.New("the metadata is longer than " + strconv.Itoa(int(settings.GetMaxMetadata())) + " bytes")
	}

	if err := checkText("the owner", owner, false); err != nil {
		return err
	}
	return checkText("the metadata", metadata, true)
}

// CheckAcquire validates an Acquire. Frontends call it to reject a request before proposing it.
// Apply calls it again, because the settings may have changed in between.
func CheckAcquire(settings *command.Settings, cmd *command.Acquire) error {
	if err := checkLocks(settings, cmd); err != nil {
		return err
	}
	if _, ok := ParseKey(cmd.GetKey()); !ok {
		return errMalformedKey
	}
	if err := checkTTLOrSession(settings, cmd); err != nil {
		return err
	}

	if err := checkWait(settings, cmd.GetWait()); err != nil {
		return err
	}
	if err := checkPolling(settings, cmd); err != nil {
		return err
	}

	if err := checkOptions(settings, optionsOf(cmd)); err != nil {
		return err
	}
	return checkOwner(settings, cmd.GetOwner(), cmd.GetMetadata())
}

// checkWait validates the wait of an acquire or a task claim. A negative wait has no timeout.
func checkWait(settings *command.Settings, wait int64) error {
	if wait > settings.GetMaxWait() {
		return errors.New("the wait must be at most " + seconds(time.Duration(settings.GetMaxWait())) + " seconds")
	}
	return nil
}

// checkPolling restricts the acquires of polling clients, because they can overtake waiters.
func checkPolling(settings *command.Settings, cmd *command.Acquire) error {
	isPlain := cmd.GetSession() == "" && len(cmd.GetSet()) == 0 && cmd.GetMode() == Exclusive && cmd.GetTake() <= 1
	switch {
	case cmd.GetPolledFor() == 0:
		return nil
	case cmd.GetHeadStart() != 0 || cmd.GetTree():
		return errors.New("a polling client cannot have a head start or lock a subtree")
	case !isPlain || cmd.GetWait() <= 0 || cmd.GetWait() > int64(MaxPollingWait):
		return errors.New("a polling client must request one exclusive lock without a session, and wait at most " +
			seconds(MaxPollingWait) + " seconds")
	}
	return checkDuration("the polling time", time.Duration(cmd.GetPolledFor()), 0, settings.GetMaxWait())
}

var (
	errMalformedKey     = errors.New("the key must be 32 characters of 0-9, A-Z, a-z")
	errMalformedSession = errors.New("the session id must be 32 characters of 0-9, A-Z, a-z")
)

// checkTTLOrSession checks that cmd has either a TTL or a session, and a sequence number only with
// a session.
func checkTTLOrSession(settings *command.Settings, cmd *command.Acquire) error {
	if cmd.GetSession() == "" {
		if cmd.GetRequest() != 0 {
			return errSequenceWithoutSession
		}
		return CheckTTL(settings, time.Duration(cmd.GetTtl()))
	}

	if _, ok := ParseKey(cmd.GetSession()); !ok {
		return errMalformedSession
	}
	if cmd.GetSession() == cmd.GetKey() {
		return errors.New("the key must differ from the session id")
	}
	if cmd.GetTtl() != 0 {
		return errors.New("a lock in a session uses the session's ttl; omit ttl")
	}
	return nil
}

var errSequenceWithoutSession = errors.New("a sequence number requires a session")

// checkLocks validates the lock or set that an acquire names.
func checkLocks(settings *command.Settings, cmd *command.Acquire) error {
	if len(cmd.GetSet()) > 0 {
		return checkSet(settings, cmd)
	}
	if cmd.GetNeeded() > 0 {
		return errors.New("count requires a pool of locks")
	}
	if err := CheckName(settings, cmd.GetName()); err != nil {
		return err
	}
	return checkKind(settings, cmd)
}

func checkKind(settings *command.Settings, spec lockSpec) error {
	if err := checkTree(spec); err != nil {
		return err
	}

	mode := spec.GetMode()
	slots := spec.GetSlots()
	maxSlots := settings.GetMaxSlots()
	if spec.GetPer() != 0 {
		maxSlots = MaxRate
	}
	switch {
	case mode != Exclusive && mode != Shared:
		return errors.New("the mode must be exclusive or shared")
	case slots > 0 && mode == Shared:
		return errors.New("a semaphore cannot be acquired in shared mode; omit slots or mode")
	case slots > maxSlots:
		return fmt.Errorf("the slots must be at most %d, not %d", maxSlots, slots)
	}

	if err := checkPer(slots, time.Duration(spec.GetPer())); err != nil {
		return err
	}
	return checkTake(slots, spec.GetTake())
}

// CheckOpenSession validates an OpenSession.
func CheckOpenSession(settings *command.Settings, cmd *command.OpenSession) error {
	if _, ok := ParseKey(cmd.GetId()); !ok {
		return errMalformedSession
	}
	if err := CheckTTL(settings, time.Duration(cmd.GetTtl())); err != nil {
		return err
	}
	return checkOwner(settings, cmd.GetOwner(), cmd.GetMetadata())
}

// checkRenewal validates the optional TTL and sequence number of a renewal.
func checkRenewal(settings *command.Settings, ttl int64, session string, request uint64) error {
	if request != 0 && session == "" {
		return errSequenceWithoutSession
	}
	if ttl == 0 {
		return nil
	}
	return CheckTTL(settings, time.Duration(ttl))
}
