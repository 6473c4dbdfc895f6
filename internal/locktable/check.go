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
func CheckName(s *command.Settings, name string) error { return checkName(s, "the lock's name", name) }

func checkName(s *command.Settings, what, name string) error {
	switch {
	case name == "":
		return errors.New(what + " is empty")
	case len(name) > int(s.GetMaxName()):
		return errors.New(what + " is longer than " + strconv.Itoa(int(s.GetMaxName())) + " bytes")
	case name == "." || name == "..":
		return errors.New(what + ` must not be "." or ".."`)
	}
	return checkText(what, name, false)
}

// checkText rejects invalid UTF-8 and control characters. With lines, it allows tabs and line
// breaks.
func checkText(what, s string, lines bool) error {
	for i := 0; i < len(s); i++ {
		if c := s[i]; c < ' ' || c >= 0x7f {
			return checkUnicode(what, s, lines)
		}
	}
	return nil
}

func checkUnicode(what, s string, lines bool) error {
	if !utf8.ValidString(s) {
		return errors.New(what + " is not valid UTF-8")
	}
	for _, r := range s {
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
func CheckTTL(s *command.Settings, ttl time.Duration) error {
	return checkDuration("the ttl", ttl, MinTTL, s.GetMaxTtl())
}

func checkDuration(what string, d, least time.Duration, most int64) error {
	if d < least || int64(d) > most {
		return fmt.Errorf("%s must be between %s and %s seconds", what, seconds(least), seconds(time.Duration(most)))
	}
	return nil
}

func seconds(d time.Duration) string { return strconv.FormatFloat(d.Seconds(), 'f', -1, 64) }

// checkOwner validates the owner and metadata with which a client describes itself.
func checkOwner(s *command.Settings, owner, metadata string) error {
	owner, err := checkIdentity(owner)
	if err != nil {
		return err
	}
	if len(owner) > int(s.GetMaxOwner()) {
		return errors.New("the owner is longer than " + strconv.Itoa(int(s.GetMaxOwner())) + " bytes")
	}
	if len(metadata) > int(s.GetMaxMetadata()) {
		return errors.New("the metadata is longer than " + strconv.Itoa(int(s.GetMaxMetadata())) + " bytes")
	}
	if err := checkText("the owner", owner, false); err != nil {
		return err
	}
	return checkText("the metadata", metadata, true)
}

// CheckAcquire validates an Acquire. Frontends call it to reject a request before proposing it.
// Apply calls it again, because the settings may have changed in between.
func CheckAcquire(s *command.Settings, a *command.Acquire) error {
	if err := checkLocks(s, a); err != nil {
		return err
	}
	if _, ok := ParseKey(a.GetKey()); !ok {
		return errKey
	}
	if err := checkLease(s, a); err != nil {
		return err
	}
	if a.GetWait() > 0 && a.GetWait() > s.GetMaxWait() {
		return errors.New("the wait must be at most " + seconds(time.Duration(s.GetMaxWait())) + " seconds")
	}
	if err := checkPolling(s, a); err != nil {
		return err
	}
	if err := checkOptions(s, optionsOf(a)); err != nil {
		return err
	}
	return checkOwner(s, a.GetOwner(), a.GetMetadata())
}

// checkPolling restricts the acquires of polling clients, because they can overtake waiters.
func checkPolling(s *command.Settings, a *command.Acquire) error {
	alone := a.GetSession() == "" && len(a.GetSet()) == 0 && a.GetMode() == Exclusive && a.GetTake() <= 1
	switch {
	case a.GetPolledFor() == 0:
		return nil
	case a.GetHeadStart() != 0 || a.GetTree():
		return errors.New("a polling client cannot have a head start or lock a subtree")
	case !alone || a.GetWait() <= 0 || a.GetWait() > int64(MaxPollingWait):
		return errors.New("a polling client must request one exclusive lock without a session, and wait at most " + seconds(MaxPollingWait) + " seconds")
	}
	return checkDuration("the polling time", time.Duration(a.GetPolledFor()), 0, s.GetMaxWait())
}

var (
	errKey     = errors.New("the key must be 32 characters of 0-9, A-Z, a-z")
	errSession = errors.New("the session id must be 32 characters of 0-9, A-Z, a-z")
)

// checkLease checks that a has either a TTL or a session, and a sequence number only with a
// session.
func checkLease(s *command.Settings, a *command.Acquire) error {
	if a.GetSession() == "" {
		if a.GetRequest() != 0 {
			return errRequest
		}
		return CheckTTL(s, time.Duration(a.GetTtl()))
	}
	if _, ok := ParseKey(a.GetSession()); !ok {
		return errSession
	}
	if a.GetSession() == a.GetKey() {
		return errors.New("the key must differ from the session id")
	}
	if a.GetTtl() != 0 {
		return errors.New("a lock in a session uses the session's ttl; omit ttl")
	}
	return nil
}

var errRequest = errors.New("a sequence number requires a session")

// checkLocks validates the lock or set that an acquire names.
func checkLocks(s *command.Settings, a *command.Acquire) error {
	if len(a.GetSet()) > 0 {
		return checkSet(s, a)
	}
	if a.GetNeeded() > 0 {
		return errors.New("count requires a pool of locks")
	}
	if err := CheckName(s, a.GetName()); err != nil {
		return err
	}
	return checkKind(s, a)
}

func checkKind(s *command.Settings, w lockSpec) error {
	if err := checkTree(w); err != nil {
		return err
	}
	mode, slots, most := w.GetMode(), w.GetSlots(), s.GetMaxSlots()
	if w.GetPer() != 0 {
		most = MaxRate
	}
	switch {
	case mode != Exclusive && mode != Shared:
		return errors.New("the mode must be exclusive or shared")
	case slots > 0 && mode == Shared:
		return errors.New("a semaphore cannot be acquired in shared mode; omit slots or mode")
	case slots > most:
		return fmt.Errorf("the slots must be at most %d, not %d", most, slots)
	}
	if err := checkPer(slots, time.Duration(w.GetPer())); err != nil {
		return err
	}
	return checkTake(slots, w.GetTake())
}

// CheckOpenSession validates an OpenSession.
func CheckOpenSession(s *command.Settings, o *command.OpenSession) error {
	if _, ok := ParseKey(o.GetId()); !ok {
		return errSession
	}
	if err := CheckTTL(s, time.Duration(o.GetTtl())); err != nil {
		return err
	}
	return checkOwner(s, o.GetOwner(), o.GetMetadata())
}

// checkRenewal validates the optional TTL and sequence number of a renewal.
func checkRenewal(s *command.Settings, ttl int64, session string, request uint64) error {
	if request != 0 && session == "" {
		return errRequest
	}
	if ttl == 0 {
		return nil
	}
	return CheckTTL(s, time.Duration(ttl))
}
