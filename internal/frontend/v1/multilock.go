package v1

import (
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/httpserver"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

var errNames = errors.New(`must be an array, each of whose elements is a name or an object such as {"name": "a", "mode": "shared"}`)

// readSet reads the names of a set, each a string or an object. The table checks how many names there may be, and their form.
func readSet(v jsontext.Value) ([]*command.SetMember, error) {
	set, err := readList(v, errNames, maxSetNames, readSetName)
	for i, m := range set {
		if slices.ContainsFunc(set[:i], func(o *command.SetMember) bool { return o.GetName() == m.GetName() }) {
			return nil, errors.New("has the name of element " + strconv.Itoa(i+1) + " twice")
		}
	}
	return set, err
}

// readSetName reads one element of names. Its error goes on in the middle of a sentence.
func readSetName(v jsontext.Value) (*command.SetMember, error) {
	m := &command.SetMember{}
	switch v.Kind() {
	case '"':
		m.Name = httpserver.Unquote(v)
		return m, nil
	case '{':
	default:
		return nil, errors.New("it is neither a name nor an object")
	}
	if err := readObject(v, m, setNameFields); err != nil {
		return nil, err
	}
	if m.GetName() == "" {
		return nil, errors.New(`the field "name" is required`)
	}
	if err := checkLockOptions(m); err != nil {
		return nil, asClause(err)
	}
	return m, nil
}

// multiLockError is the refusal of a set, with the lock that is not free.
func (s *Frontend) multiLockError(a *command.Acquire, out *locktable.Outcome) error {
	err := apierr.FromOutcome(out)
	e := apierr.From(err)
	if e.Code != apierr.CodeHeld || out.Holder == nil || out.Holder.Token == 0 {
		return err
	}
	if name := s.heldName(a.GetSet(), out.Holder.Token); name != "" {
		e.HeldName = name
		e.Detail = "Somebody else holds " + strconv.Quote(name) + ", one of the locks of the set."
		if a.GetEnough() > 0 {
			e.Detail = "Too few of the locks are free. Somebody else holds " + strconv.Quote(name) + "."
		}
	}
	return e
}

// heldName returns the first of the names whose lock is held with that token, as far as this node has heard; "" if none.
func (s *Frontend) heldName(names []*command.SetMember, token uint64) (name string) {
	s.backend.ReadStale(func(t *locktable.Table, _ uint64, _ time.Duration) {
		for _, m := range names {
			l, _ := t.Lock(m.GetName(), maxShown)
			if slices.ContainsFunc(l.Holders, func(h locktable.HolderInfo) bool { return h.Token == token }) {
				name = m.GetName()
				return
			}
		}
	})
	return name
}

func appendSetGrant(b []byte, a *command.Acquire, out *locktable.Outcome) []byte {
	permits := out.Permits.Numbers
	if a.GetEnough() == 1 && permits != "" { // a hold on one lock is no set
		permits = locktable.JoinNumbers([]locktable.Numbers{permits})
	}
	b = appendString(b, `{"key":`, a.GetKey())
	b = appendNumber(b, `,"token":`, out.Token)
	b = appendLease(b, out)
	b = appendSetNames(b, `,"names":`, granted(a, out), permits)
	return append(appendMillis(b, `,"waited":`, out.Waited), '}')
}

// granted returns the members of a that were granted: all of a set, or some of a pool.
func granted(a *command.Acquire, out *locktable.Outcome) []*command.SetMember {
	if a.GetEnough() == 0 {
		return a.GetSet()
	}
	got := locktable.SplitNames(out.Locks)
	return slices.DeleteFunc(slices.Clone(a.GetSet()), func(m *command.SetMember) bool { return !slices.Contains(got, m.GetName()) })
}

// appendSetNames appends the member names, as the client asked for them, with the permits that it has.
func appendSetNames(b []byte, before string, set []*command.SetMember, all locktable.Numbers) []byte {
	permits := permitsByName(set, all)
	return appendList(b, before, set, func(b []byte, each **command.SetMember) []byte {
		m := *each
		b = appendString(b, `{"name":`, m.GetName())
		b = appendKind(b, m.GetMode(), m.GetSlots(), time.Duration(m.GetPer()))
		return append(appendPermits(b, locktable.Permits{Take: m.GetTake(), Numbers: permits[m.GetName()]}), '}')
	})
}
