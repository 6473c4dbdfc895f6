//go:build linux

package conformance

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"slices"
)

// This file has what the proxy knows about POST /v1/renew. It records one response for each element,
// as if that had been its single request. A scenario can so wait for the status 409 of a renewal.

const (
	renewPath        = "/v1/renew"
	renewedForAnHour = `{"status":200,"ttl":3600,"expires_in":3600}`
)

// A renewal is one element of the request.
type renewal struct{ Lock, Task, Session string }

// singlePath returns the path of the element's own route.
func (r renewal) singlePath() string {
	switch {
	case r.Task != "":
		return "/v1/tasks/" + r.Task + "/renew"
	case r.Session != "":
		return "/v1/sessions/" + r.Session + "/renew"
	}
	return "/v1/locks/" + r.Lock + "/renew"
}

// renewalsOf returns the elements of r, or nil if it has another route.
func renewalsOf(r *http.Request) []renewal {
	if r.URL.Path != renewPath {
		return nil
	}

	var body struct{ Renewals []renewal }
	_ = json.Unmarshal(peekBody(r), &body) // the server rejects a malformed request
	return body.Renewals
}

// peekBody returns the body of r, which can be read again afterwards.
func peekBody(r *http.Request) []byte {
	body, _ := io.ReadAll(r.Body)
	r.Body = io.NopCloser(bytes.NewReader(body))
	return body
}

// responsesTo returns one response for each element. Unless the body has their results, they have
// the status of the whole request.
func responsesTo(renewals []renewal, status int, body []byte) []response {
	var decoded struct{ Results []struct{ Status int } }
	hasResults := json.Unmarshal(body, &decoded) == nil && len(decoded.Results) == len(renewals)

	responses := make([]response, len(renewals))
	for i, element := range renewals {
		responses[i] = response{Method: http.MethodPost, Path: element.singlePath(), Status: status}
		if hasResults {
			responses[i].Status = decoded.Results[i].Status
		}
	}
	return responses
}

// respondWithResults responds with the same result n times.
func respondWithResults(w http.ResponseWriter, result string, n int) {
	results := slices.Repeat([]json.RawMessage{json.RawMessage(result)}, n)
	cannedResponse{http.StatusOK, "application/json", string(convert[json.RawMessage](reply{"results": results}))}.write(w)
}
