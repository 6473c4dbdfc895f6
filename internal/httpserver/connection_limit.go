package httpserver

import (
	"context"
	"net/http"
)

type exceededLimitKey struct{}

// WithExceededLimit marks a request that is served although it exceeds the connection limit that
// the given flag sets.
func WithExceededLimit(r *http.Request, flag string) *http.Request {
	return r.WithContext(context.WithValue(r.Context(), exceededLimitKey{}, flag))
}

// ExceededLimit returns the flag of the connection limit that r exceeds, or "" if there is none.
func ExceededLimit(r *http.Request) string {
	flag, _ := r.Context().Value(exceededLimitKey{}).(string)
	return flag
}
