package v1

import (
	"errors"
	"net/http"
	"slices"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/auth/acl"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/httpserver"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// fence is a fencing token to verify. It is valid if it belongs to the lock's newest active lease.
type fence struct {
	name  string
	token uint64
	valid bool
}

// verifyBody is the body of POST /v1/verify, with one fencing token or a list.
type verifyBody struct {
	one  fence
	many []fence
}

var (
	fenceFields = []field[fence]{
		bind("name", readNonEmpty, func(f *fence) *string { return &f.name }),
		bind("token", readToken, func(f *fence) *uint64 { return &f.token }),
	}
	verifyFields = []field[verifyBody]{
		bind("name", readNonEmpty, func(b *verifyBody) *string { return &b.one.name }),
		bind("token", readToken, func(b *verifyBody) *uint64 { return &b.one.token }),
		bind("tokens", readFences, func(b *verifyBody) *[]fence { return &b.many }),
	}
)

var errFences = errors.New(`must be an array of objects such as {"name": "a", "token": 42}`)

func readFences(v jsontext.Value) ([]fence, error) {
	return readList(v, errFences, maxVerified, readFence)
}

// readFence reads one element of "tokens". Its error is a clause.
func readFence(v jsontext.Value) (fence, error) {
	var f fence
	if v.Kind() != '{' {
		return f, errors.New("expected an object")
	}
	err := readObject(v, &f, fenceFields)
	switch {
	case err != nil:
		return f, err
	case f.name == "":
		return f, errors.New(`the field "name" is required`)
	case f.token == 0:
		return f, errors.New(`the field "token" is required`)
	}
	return f, nil
}

// verifyToken handles POST /v1/verify.
func (s *Frontend) verifyToken(c *call) error {
	var body verifyBody
	if err := httpserver.ReadBody(c, &body, verifyFields); err != nil {
		return err
	}
	asked := []fence{body.one}
	switch {
	case body.many != nil && body.one != fence{}:
		return apierr.InvalidField("tokens", `The field "tokens" cannot be combined with "name" and "token".`)
	case body.many != nil:
		asked = body.many
	case body.one.name == "":
		return errMissing("name", "it is the lock's name")
	case body.one.token == 0:
		return errMissing("token", "it is the fencing token to verify")
	}
	if err := s.verify(c, asked); err != nil {
		return err
	}
	c.Buf = append(appendVerified(c.Buf[:0], asked, body.many != nil), '}')
	return c.JSON(http.StatusOK)
}

// verify sets the valid field of each element, in a single linearizable read.
func (s *Frontend) verify(c *call, asked []fence) error {
	err := s.svc.Check(c, func(set *command.Settings) error {
		for i := range asked {
			if err := locktable.CheckName(set, asked[i].name); err != nil {
				return apierr.New(apierr.CodeInvalidName, apierr.Sentence(err.Error()))
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	for i := range asked {
		if err := s.svc.Require(c.Caller(), acl.Read, asked[i].name); err != nil {
			return err
		}
	}
	newest := make(map[string]uint64, len(asked)) // so that no lock with many holders is read twice
	return s.svc.Read(c, func(t *locktable.Table, now locktable.Time) {
		for i := range asked {
			f := &asked[i]
			token, known := newest[f.name]
			if !known {
				token = t.Newest(f.name, now)
				newest[f.name] = token
			}
			f.valid = token == f.token
		}
	})
}

// appendVerified appends the overall result and, with many, the individual ones, without the
// closing brace.
func appendVerified(b []byte, asked []fence, many bool) []byte {
	b = appendBool(b, `{"valid":`, !slices.ContainsFunc(asked, func(f fence) bool { return !f.valid }))
	if !many {
		return b
	}
	return appendList(b, `,"results":`, asked, func(b []byte, f *fence) []byte {
		b = appendString(b, `{"name":`, f.name)
		b = appendNumber(b, `,"token":`, f.token)
		return append(appendBool(b, `,"valid":`, f.valid), '}')
	})
}
