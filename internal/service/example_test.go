package service_test

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

// lineFrontend is a door for a protocol of lines, and an example to copy. Each line is answered with one:
//
//	auth KEY              ok
//	lock NAME [SECONDS]   ok TOKEN; it waits for so long. The lock ends with the connection
//	unlock NAME           ok
//	take NAME SECONDS     ok KEY; the lock lasts for so long, whatever becomes of the connection
//	give NAME KEY         ok
//
// What is refused is answered with "no CODE SENTENCE".
type lineFrontend struct{ svc *service.Service }

// serve answers the lines of one client until it leaves.
func (t *lineFrontend) serve(c *service.Conn) {
	s := t.svc.NewSession(c, "toy", "toy from "+c.RemoteAddr().String())
	defer s.ReleaseAll()
	for lines := bufio.NewScanner(c); lines.Scan(); {
		start, words := time.Now(), append(strings.Fields(lines.Text()), "", "", "")
		text, grant, err := t.answer(c, s, words)
		if errors.Is(err, apierr.ErrGone) {
			return
		}
		if err != nil {
			r := apierr.From(err)
			text = "no " + string(r.Code) + " " + r.Detail
		}
		write := func() error {
			_, err := fmt.Fprintln(c, text)
			return err
		}
		if grant == nil {
			_ = write() // the next line does not come if this fails
		} else {
			t.svc.Deliver(c, grant, service.Policy{NewKey: true}, write)
		}
		c.Observe(words[0], start, err)
	}
}

// answer returns what to write. grant is what the client holds only if it learns of it: Deliver sees to that.
func (t *lineFrontend) answer(c *service.Conn, s *service.Session, words []string) (text string, grant service.Queued, err error) {
	name, value := words[1], words[2]
	switch words[0] {
	case "auth":
		caller, err := t.svc.Identify(words[1])
		c.SetCaller(caller)
		return "ok", nil, err
	case "lock":
		wait, ok := service.ParseWait(cmp.Or(value, "0"))
		if !ok {
			return "", nil, apierr.InvalidField("seconds", "The wait must be a number of seconds.")
		}
		token, err := s.Acquire(name, wait)
		return fmt.Sprint("ok ", token), nil, err
	case "unlock":
		released, err := s.Release(name)
		return "ok", nil, cmp.Or(err, unless(released))
	case "take":
		ttl, ok := service.ParseSeconds(value)
		if !ok || ttl == 0 {
			return "", nil, apierr.InvalidField("seconds", "The lifetime must be a number of seconds.")
		}
		a, out, err := t.svc.AcquireExclusive(c, name, ttl, 0)
		if err == nil && out.Code != locktable.Granted {
			err = apierr.FromOutcome(&out)
		}
		if err != nil {
			return "", nil, err
		}
		return "ok " + a.GetKey(), a, nil
	case "give":
		released, err := t.svc.Release(c, name, value)
		return "ok", nil, cmp.Or(err, unless(released))
	}
	words[0] = "other" // the metrics have no labels of a client's making
	return "", nil, apierr.New(apierr.CodeInvalidRequest, "This is a lock server; it knows auth, lock, unlock, take and give.")
}

// unless refuses to end a hold that is none.
func unless(released bool) error {
	if released {
		return nil
	}
	return apierr.New(apierr.CodeNotHeld, "This is not held here.")
}
