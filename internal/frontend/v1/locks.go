package v1

import (
	"net/http"

	"google.golang.org/protobuf/proto"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/httpserver"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// renewLock answers POST /v1/locks/{name}/renew.
func (s *Frontend) renewLock(c *call) error {
	var body renewBody
	if err := httpserver.ReadBody(c, &body, renewFields); err != nil {
		return err
	}
	if body.key == "" {
		return errKeyMissing
	}
	request, err := sequenceNumber(c, body.session)
	if err != nil {
		return err
	}
	r := &command.Renew{Name: c.Params[0], Key: body.key, Ttl: int64(body.ttl), Session: body.session, Request: request}
	if err := s.svc.CheckName(c, r.GetName()); err != nil {
		return err
	}
	if err := s.checkTTL(c, body.ttl); err != nil {
		return err
	}
	out, err := s.svc.Do(c, command.FromRenew(r))
	if err != nil {
		return err
	}
	if out.Code != locktable.Renewed {
		refused := out
		return s.keyError(c, r.GetKey(), &refused)
	}
	c.Buf = append(s.appendRenewed(appendString(c.Buf[:0], `{"name":`, r.GetName()), &out), '}')
	return c.JSON(http.StatusOK)
}

// releaseLock answers DELETE /v1/locks/{name}.
func (s *Frontend) releaseLock(c *call) error {
	key, err := lockKey(c)
	if err != nil {
		return err
	}
	session, err := headerSecret(c, headerSession)
	if err != nil {
		return err
	}
	request, err := sequenceNumber(c, session)
	if err != nil {
		return err
	}
	if err := s.svc.CheckName(c, c.Params[0]); err != nil {
		return err
	}
	used, err := usedParam(c)
	if err != nil {
		return err
	}
	return s.release(c, &command.Release{Name: c.Params[0], Key: key, Session: session, Request: request, Used: used})
}

// usedParam returns how many slots of a rate were really used, or nil if the client does not say it. Other parameters mean nothing here.
func usedParam(c *call) (*uint32, error) {
	if c.R.URL.RawQuery == "" {
		return nil, nil
	}
	used := -1
	err := readQuery(c, params{"used": asNumber(&used, 0, locktable.MaxRate), otherParams: nil})
	if used < 0 {
		return nil, err
	}
	return proto.Uint32(uint32(used)), err
}

func (s *Frontend) release(c *call, r *command.Release) error {
	out, err := s.svc.Do(c, command.FromRelease(r))
	if err != nil {
		return err
	}
	if out.Code != locktable.Released {
		refused := out
		return s.keyError(c, r.GetKey(), &refused)
	}
	return respond(c, `{"released":true}`)
}

// keyError is for requests by the key of a hold. A spent key holds nothing.
func (s *Frontend) keyError(c *call, key string, out *locktable.Outcome) error {
	if out.Code == locktable.KeySpent {
		return apierr.FromOutcome(&locktable.Outcome{Code: locktable.NotHeld})
	}
	return s.svc.KeyError(c, key, out)
}
