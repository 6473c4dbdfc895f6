package server

import (
	"net/http"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/console"
	"github.com/doubledutch-lock/doubledutch/internal/httpserver"
)

// The console's files need no authentication, because they are the same on every server. The page
// fetches its data through the API like any other client.

var consolePolicy = []string{console.Policy}

// consoleFile handles GET /console/{file}.
func (s *Server) consoleFile(c *call) error { return s.consolePage(c, c.Params[0]) }

func (s *Server) consolePage(c *call, name string) error {
	f := console.Find(name)
	if f == nil {
		return apierr.New(httpserver.CodeNotFound, "The console has no such file.")
	}
	h := c.W.Header()
	h["Content-Security-Policy"] = consolePolicy
	h["X-Frame-Options"] = []string{"DENY"}
	h["Referrer-Policy"] = []string{"no-referrer"}
	return c.Respond(http.StatusOK, []string{f.Type}, f.Body)
}
