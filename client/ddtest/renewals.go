package ddtest

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"slices"
)

// A client renews all its leases in one POST /v1/renew, but a fault for one lease must not harm the
// others. Each element is therefore matched as if it were its single request.
//
// For example, a fault selects the renewals of lock a, and a request renews a and b. The server gets
// only b, and a's result is "unavailable". The client then sends a alone, which triggers the fault.

// renewals is the body of POST /v1/renew.
type renewals struct {
	Renewals []json.RawMessage `json:"renewals"`
}

// withheldResult is the result of an element that was not forwarded.
var withheldResult = json.RawMessage(`{"type":"about:blank","title":"Service Unavailable","status":503,` +
	`"detail":"ddtest has a fault for this renewal, and waits until it is sent alone.","code":"unavailable"}`)

// elementsOf returns the elements of POST /v1/renew, and nil for any other or a malformed request.
// The body can be read again afterwards.
func elementsOf(r *http.Request) []json.RawMessage {
	if r.Method != http.MethodPost || r.URL.Path != "/v1/renew" {
		return nil
	}

	text, _ := io.ReadAll(r.Body)
	r.Body = io.NopCloser(bytes.NewReader(text))
	var body renewals
	if json.Unmarshal(text, &body) != nil {
		return nil
	}
	return body.Renewals
}

// singleRequests returns the request that would renew each element of r on its own, or else only r.
func singleRequests(r *http.Request, elements []json.RawMessage) []*http.Request {
	if len(elements) == 0 {
		return []*http.Request{r}
	}

	requests := make([]*http.Request, len(elements))
	for i, element := range elements {
		var named struct{ Lock, Task, Session, Key string }
		_ = json.Unmarshal(element, &named) // the server rejects a malformed element

		kind, name := "locks", named.Lock
		body, _ := json.Marshal(map[string]string{"key": named.Key})
		switch {
		case named.Task != "":
			kind, name = "tasks", named.Task
		case named.Session != "":
			kind, name = "sessions", named.Session
			body = []byte("{}")
		}

		single := cloneRequest(r.Context(), r, body)
		single.URL.Path = "/v1/" + kind + "/" + name + "/renew"
		single.URL.RawPath = "/v1/" + kind + "/" + url.PathEscape(name) + "/renew"
		single.RequestURI = single.URL.RequestURI()
		requests[i] = single
	}
	return requests
}

// serveWithout passes POST /v1/renew to next without the withheld elements, and responds with a
// result for every element.
func serveWithout(w http.ResponseWriter, r *http.Request, elements []json.RawMessage, withheld []bool, next http.Handler) {
	var rest renewals
	for i, element := range elements {
		if !withheld[i] {
			rest.Renewals = append(rest.Renewals, element)
		}
	}
	text, _ := json.Marshal(rest)
	response := execute(next, cloneRequest(r.Context(), r, text))

	var body struct {
		Results []json.RawMessage `json:"results"`
	}
	if json.Unmarshal(response.body.Bytes(), &body) == nil && len(body.Results) == len(rest.Renewals) {
		for i := range elements {
			if withheld[i] {
				body.Results = slices.Insert(body.Results, i, withheldResult)
			}
		}
		response.header.Del("Content-Length")
		response.body.Reset()
		_ = json.NewEncoder(&response.body).Encode(body)
	}
	response.send(w)
}
