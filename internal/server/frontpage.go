package server

import (
	"net/http"
	"strings"

	"github.com/doubledutch-lock/doubledutch/api"
	"github.com/doubledutch-lock/doubledutch/internal/auth"
	"github.com/doubledutch-lock/doubledutch/internal/console"
	"github.com/doubledutch-lock/doubledutch/internal/httpserver"
)

var yamlType = []string{"application/yaml"}

func (s *Server) openapiJSON(call *call) error {
	return call.Respond(http.StatusOK, httpserver.JSONType, api.JSON)
}

func (s *Server) openapiYAML(call *call) error {
	return call.Respond(http.StatusOK, yamlType, api.YAML)
}

// frontPage serves the console to browsers, and a plain-text introduction to other clients.
func (s *Server) frontPage(call *call) error {
	call.W.Header()["Vary"] = []string{"Accept"}
	if strings.Contains(call.R.Header.Get("Accept"), "text/html") {
		return s.consolePage(call, console.Page)
	}
	return call.Respond(http.StatusOK, httpserver.PlainType, []byte(s.frontText()))
}

// frontText returns the introduction. It shows the listen address, never the request's Host.
func (s *Server) frontText() string {
	baseURL := "http://" + DefaultListen
	if addr := s.Addr(); addr != nil {
		baseURL = "http://" + addr.String()
	}
	if s.cert != nil {
		baseURL = strings.Replace(baseURL, "http:", "https:", 1)
	}

	header := ""
	if s.svc.Admit(auth.Caller{}) != nil {
		header = " -H 'Authorization: Bearer …'"
	}

	lines := []string{
		"DoubleDutch is a distributed lock service. A lock is held until you release it or its TTL expires.",
		"",
		"Acquire a lock for 30 seconds. The response is the lock key, or false if the lock is held:",
		"  curl" + header + " " + baseURL + "/getLock/my-lock",
		"Wait up to 10 seconds for the lock, and hold it for 60:",
		"  curl" + header + " '" + baseURL + "/getLock/my-lock/60?timeout=10'",
		"Release it:",
		"  curl" + header + " " + baseURL + "/releaseLock/my-lock/KEY",
		"",
		"The JSON API adds renewal, fencing tokens, read-write locks, semaphores and sessions:",
		"  curl" + header + " -X POST " + baseURL +
			"/v1/locks/my-lock -H 'Content-Type: application/json' -d '{\"ttl\": 60, \"wait\": 10}'",
		"  curl" + header + " " + baseURL + "/v1/locks",
		"",
		"API reference: /openapi.json or /openapi.yaml. Monitoring: /healthz, /readyz, /metrics.",
		"",
	}
	return strings.Join(lines, "\n")
}
