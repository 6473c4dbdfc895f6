package v1

import (
	"fmt"
	"net/http"
	"strconv"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/httpserver"
)

// Forward authentication lets a reverse proxy check the fencing token of each request before it
// reaches a protected resource. nginx sends a GET with a Content-Length but no body, Traefik sends
// a GET, and Envoy sends its client's method and appends its client's path. All of them forward
// their client's headers, so a header is trustworthy only if the proxy sets it.

const (
	headerToken = "Lock-Token"
	headerName  = "Lock-Name"
)

var errTokenMissing = apierr.New(httpserver.CodeTokenMissing,
	`Send the fencing token in the header "Lock-Token", and the lock name in "Lock-Name" unless the proxy passes it.`)

// forwardAuth handles /v1/forward-auth, whose query comes from the proxy.
func (s *Frontend) forwardAuth(call *call) error {
	query, err := call.Query()
	if err != nil {
		return err
	}

	switch names := query["name"]; {
	case len(names) > 1:
		return apierr.InvalidField("name", `The parameter "name" appears more than once.`)
	case len(names) == 1 && names[0] == "":
		return apierr.InvalidField("name", `The parameter "name" must not be empty.`)
	case len(names) == 1:
		return s.checkFence(call, names[0])
	}

	for other := range query {
		if other != "auth" { // a misspelt parameter must not let the client choose the lock
			return apierr.InvalidField("name",
				`The query has parameters, but none is called "name". Check the proxy's configuration for a typo.`)
		}
	}
	return s.checkFence(call, "")
}

// forwardAuthBelow handles the paths under /v1/forward-auth. The path and the query come from the
// proxy's client, and are ignored.
func (s *Frontend) forwardAuthBelow(call *call) error { return s.checkFence(call, "") }

// checkFence responds with 200 if the fencing token in the headers is valid. pinned is the lock
// that the proxy named; if it is empty, the Lock-Name header applies.
func (s *Frontend) checkFence(call *call, pinned string) error {
	call.SkipBody()
	tokenText, err := headerValue(call, headerToken)
	if err != nil {
		return err
	}
	named, err := headerValue(call, headerName)
	if err != nil {
		return err
	}

	name := pinned
	if name == "" {
		name = named
	}
	if tokenText == "" || name == "" {
		return errTokenMissing
	}
	if named != "" && named != name {
		return apierr.New(httpserver.CodeStaleToken,
			`The header "Lock-Name" differs from the lock that protects this resource.`)
	}

	token, err := parseToken(tokenText)
	if err != nil {
		return apierr.New(httpserver.CodeStaleToken, `The header "Lock-Token" `+err.Error()+".")
	}
	asked := []fence{{name: name, token: token}}
	if err := s.verify(call, asked); err != nil {
		return err
	}
	if !asked[0].valid {
		return apierr.New(httpserver.CodeStaleToken, fmt.Sprintf(
			"Fencing token %d is stale: it does not belong to the newest active lease of the lock.", token))
	}

	header := call.W.Header()
	header[headerName], header[headerToken] = []string{name}, []string{strconv.FormatUint(token, 10)}
	return call.Respond(http.StatusOK, httpserver.PlainType, nil)
}
