package httpserver

import (
	"net/http"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
)

// The error codes that only HTTP has. The OpenAPI document describes each one.
const (
	CodeInvalidBody      apierr.Code = "invalid_body"
	CodeTokenMissing     apierr.Code = "token_missing"
	CodeCrossSite        apierr.Code = "cross_site"
	CodeStaleToken       apierr.Code = "stale_token"
	CodeNotFound         apierr.Code = "not_found"
	CodeMethodNotAllowed apierr.Code = "method_not_allowed"
	CodeBodyTimeout      apierr.Code = "body_timeout"
	CodeBodyTooLarge     apierr.Code = "body_too_large"
	CodeUnsupportedMedia apierr.Code = "unsupported_media_type"
	CodeWrongHost        apierr.Code = "wrong_host"
	CodeTooManyStreams   apierr.Code = "too_many_streams"
)

// codeInfo is the HTTP representation of an error code.
type codeInfo struct {
	status int
	title  string
	// retryAfter is the value of the Retry-After header, if there is one.
	retryAfter string
}

// codeTable maps every error code to HTTP.
var codeTable = map[apierr.Code]codeInfo{
	apierr.CodeInvalidRequest:  {http.StatusBadRequest, "Invalid request", ""},
	apierr.CodeInvalidName:     {http.StatusBadRequest, "Invalid name", ""},
	CodeInvalidBody:            {http.StatusBadRequest, "Invalid request body", ""},
	apierr.CodeInvalidField:    {http.StatusBadRequest, "Invalid field or parameter", ""},
	apierr.CodeUnauthorized:    {http.StatusUnauthorized, "Authentication required", ""},
	apierr.CodeForbidden:       {http.StatusForbidden, "Permission denied", ""},
	CodeTokenMissing:           {http.StatusUnauthorized, "Fencing token required", ""},
	CodeStaleToken:             {http.StatusForbidden, "Stale fencing token", ""},
	CodeCrossSite:              {http.StatusForbidden, "Cross-origin request rejected", ""},
	CodeNotFound:               {http.StatusNotFound, "Not found", ""},
	apierr.CodeNotHeld:         {http.StatusNotFound, "Lock not held", ""},
	apierr.CodeNoSession:       {http.StatusNotFound, "Session not found", ""},
	CodeMethodNotAllowed:       {http.StatusMethodNotAllowed, "Method not allowed", ""},
	CodeBodyTimeout:            {http.StatusRequestTimeout, "Request body timed out", ""},
	apierr.CodeHeld:            {http.StatusConflict, "Lock is held", ""},
	apierr.CodeBroken:          {http.StatusConflict, "Lease was force-released", ""},
	apierr.CodeNoSuccessor:     {http.StatusConflict, "No eligible waiter", ""},
	apierr.CodeCancelled:       {http.StatusConflict, "Wait cancelled", ""},
	apierr.CodeDeadlock:        {http.StatusConflict, "Deadlock detected", ""},
	apierr.CodeTooFewSlots:     {http.StatusConflict, "Request exceeds the lock's limit", ""},
	apierr.CodeModeMismatch:    {http.StatusConflict, "Lock is in use with different options", ""},
	apierr.CodeKeySpent:        {http.StatusConflict, "Lock key already used", ""},
	apierr.CodeKeyInUse:        {http.StatusConflict, "Lock key in use by another request", ""},
	apierr.CodeSessionPrivate:  {http.StatusConflict, "Not a shared session", ""},
	apierr.CodeRequestTooOld:   {http.StatusConflict, "Sequence number too old", ""},
	apierr.CodeRefused:         {http.StatusConflict, "Change rejected", ""},
	CodeBodyTooLarge:           {http.StatusRequestEntityTooLarge, "Request body too large", ""},
	CodeUnsupportedMedia:       {http.StatusUnsupportedMediaType, "Request body must be JSON", ""},
	CodeWrongHost:              {http.StatusMisdirectedRequest, "Host name not allowed", ""},
	apierr.CodeRequestMismatch: {http.StatusUnprocessableEntity, "Sequence number reused for a different request", ""},
	apierr.CodeTooManyLocks:    {http.StatusTooManyRequests, "Too many locks", retryLater},
	apierr.CodeTooManyWaiters:  {http.StatusTooManyRequests, "Too many waiters", retryLater},
	apierr.CodeTooManySessions: {http.StatusTooManyRequests, "Too many sessions", retryLater},
	apierr.CodeTooManyKeys:     {http.StatusTooManyRequests, "Too many leases and waiters", retryLater},
	apierr.CodeTooManyHolders:  {http.StatusTooManyRequests, "Too many holders", retryLater},
	apierr.CodeTooMuchText:     {http.StatusTooManyRequests, "Metadata memory limit reached", retryLater},
	apierr.CodeTooManyTasks:    {http.StatusTooManyRequests, "Too many tasks", retryLater},
	apierr.CodeShareUsed:       {http.StatusTooManyRequests, "Quota exceeded", retryLater},
	apierr.CodeTooFast:         {http.StatusTooManyRequests, "Rate limited", retrySoon},
	CodeTooManyStreams:         {http.StatusTooManyRequests, "Too many event streams", retryLater},
	apierr.CodeNoTask:          {http.StatusNotFound, "Task not found", ""},
	apierr.CodeNotClaimant:     {http.StatusConflict, "Task claim lost", ""},
	apierr.CodeTaskChanged:     {http.StatusConflict, "Task state has changed", ""},
	apierr.CodeSlotPassed:      {http.StatusServiceUnavailable, "Scheduled run has passed", retrySoon},
	apierr.CodeOverloaded:      {http.StatusTooManyRequests, "Server overloaded", retrySoon},
	apierr.CodeInternal:        {http.StatusInternalServerError, "Internal server error", ""},
	apierr.CodeUnavailable:     {http.StatusServiceUnavailable, "Service unavailable", retrySoon},
	apierr.CodeUnknown:         {http.StatusServiceUnavailable, "Outcome unknown", retrySoon},
	apierr.CodeDiskFull:        {http.StatusInsufficientStorage, "Disk full", retryLater},
	apierr.CodeNotYetSupported: {http.StatusNotImplemented, "Cluster upgrade required", ""},
}

// Status returns the HTTP status and the problem title of an error code.
func Status(code apierr.Code) (status int, title string) {
	info := codeTable[code]
	return info.status, info.title
}

// Retry-After values, in seconds.
const (
	retrySoon  = "1"
	retryLater = "5"
)
