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
func (s *Server) consoleFile(call *call) error { return s.consolePage(call, call.Params[0]) }

func (s *Server) consolePage(call *call, name string) error {
	file := console.Find(name)
	if file == nil {
		return apierr.New(httpserver.CodeNotFound, "The console has no such file.")
	}

	header := call.W.Header()
	header["Content-Security-Policy"] = consolePolicy
	header["X-Frame-Options"] = []string{"DENY"}
	header["Referrer-Policy"] = []string{"no-referrer"}
	return call.Respond(http.StatusOK, []string{file.Type}, file.Body)
}
