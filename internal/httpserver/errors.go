package httpserver

import (
	"net/http"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
)

// The codes that only HTTP has, beside those of the desk. The OpenAPI document describes each; codeTable says which status goes with it.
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

// codeInfo is what the world sees of a code beside the sentence of the single case.
type codeInfo struct {
	status int
	title  string
	// Seconds for the Retry-After header; empty: none.
	retryAfter string
}

// codeTable is the one mapping from codes to HTTP.
var codeTable = map[apierr.Code]codeInfo{
	apierr.CodeInvalidRequest:  {http.StatusBadRequest, "The request is not valid", ""},
	apierr.CodeInvalidName:     {http.StatusBadRequest, "The name is not valid", ""},
	CodeInvalidBody:            {http.StatusBadRequest, "The body is not the JSON that was expected", ""},
	apierr.CodeInvalidField:    {http.StatusBadRequest, "A field or parameter is not valid", ""},
	apierr.CodeUnauthorized:    {http.StatusUnauthorized, "An API key is needed", ""},
	apierr.CodeForbidden:       {http.StatusForbidden, "The token lacks a right", ""},
	CodeTokenMissing:           {http.StatusUnauthorized, "A fencing token is needed", ""},
	CodeStaleToken:             {http.StatusForbidden, "The fencing token is not good any more", ""},
	CodeCrossSite:              {http.StatusForbidden, "Requests from other web sites are refused", ""},
	CodeNotFound:               {http.StatusNotFound, "There is nothing at this path", ""},
	apierr.CodeNotHeld:         {http.StatusNotFound, "The key does not hold the lock", ""},
	apierr.CodeNoSession:       {http.StatusNotFound, "There is no such session", ""},
	CodeMethodNotAllowed:       {http.StatusMethodNotAllowed, "The path does not take this method", ""},
	CodeBodyTimeout:            {http.StatusRequestTimeout, "The body did not arrive in time", ""},
	apierr.CodeHeld:            {http.StatusConflict, "The lock is held", ""},
	apierr.CodeBroken:          {http.StatusConflict, "The hold was broken", ""},
	apierr.CodeNoSuccessor:     {http.StatusConflict, "The lock cannot be handed over", ""},
	apierr.CodeCancelled:       {http.StatusConflict, "The place in the queue was lost", ""},
	apierr.CodeDeadlock:        {http.StatusConflict, "The request would wait for itself", ""},
	apierr.CodeTooFewSlots:     {http.StatusConflict, "The lock has fewer slots than that", ""},
	apierr.CodeModeMismatch:    {http.StatusConflict, "The lock is used in another way", ""},
	apierr.CodeKeySpent:        {http.StatusConflict, "The key has been used up", ""},
	apierr.CodeKeyInUse:        {http.StatusConflict, "The key stands for something else", ""},
	apierr.CodeSessionPrivate:  {http.StatusConflict, "The session belongs to a single lock", ""},
	apierr.CodeRequestTooOld:   {http.StatusConflict, "The request number is too old", ""},
	apierr.CodeRefused:         {http.StatusConflict, "The cluster does not take the change", ""},
	CodeBodyTooLarge:           {http.StatusRequestEntityTooLarge, "The body is too large", ""},
	CodeUnsupportedMedia:       {http.StatusUnsupportedMediaType, "The body must be JSON", ""},
	CodeWrongHost:              {http.StatusMisdirectedRequest, "This server does not answer for that host", ""},
	apierr.CodeRequestMismatch: {http.StatusUnprocessableEntity, "The request number was used for another request", ""},
	apierr.CodeTooManyLocks:    {http.StatusTooManyRequests, "There are too many locks", retryLater},
	apierr.CodeTooManyWaiters:  {http.StatusTooManyRequests, "Too many wait for the lock", retryLater},
	apierr.CodeTooManySessions: {http.StatusTooManyRequests, "There are too many sessions", retryLater},
	apierr.CodeTooManyKeys:     {http.StatusTooManyRequests, "There are too many holds and places", retryLater},
	apierr.CodeTooManyHolders:  {http.StatusTooManyRequests, "Too many hold the lock", retryLater},
	apierr.CodeTooMuchText:     {http.StatusTooManyRequests, "The texts take too much room", retryLater},
	apierr.CodeTooManyTasks:    {http.StatusTooManyRequests, "There are too many tasks", retryLater},
	apierr.CodeShareUsed:       {http.StatusTooManyRequests, "The token has its share", retryLater},
	apierr.CodeTooFast:         {http.StatusTooManyRequests, "The token asks too often", retrySoon},
	CodeTooManyStreams:         {http.StatusTooManyRequests, "Too many follow events", retryLater},
	apierr.CodeNoTask:          {http.StatusNotFound, "There is no record of the task", ""},
	apierr.CodeNotClaimant:     {http.StatusConflict, "The key does not have the claim on the task", ""},
	apierr.CodeTaskChanged:     {http.StatusConflict, "The task stands otherwise", ""},
	apierr.CodeSlotPassed:      {http.StatusServiceUnavailable, "The slot of the schedule is not known", retrySoon},
	apierr.CodeOverloaded:      {http.StatusTooManyRequests, "The server is overloaded", retrySoon},
	apierr.CodeInternal:        {http.StatusInternalServerError, "The server made a mistake", ""},
	apierr.CodeUnavailable:     {http.StatusServiceUnavailable, "The server cannot answer now", retrySoon},
	apierr.CodeUnknown:         {http.StatusServiceUnavailable, "The outcome is not known", retrySoon},
	apierr.CodeDiskFull:        {http.StatusInsufficientStorage, "The server's disk is full", retryLater},
	apierr.CodeNotYetSupported: {http.StatusNotImplemented, "The cluster is not upgraded yet", ""},
}

// Status returns the status and the title that go with a code.
func Status(code apierr.Code) (status int, title string) {
	info := codeTable[code]
	return info.status, info.title
}

// What clients are told to wait before they try again.
const (
	retrySoon  = "1"
	retryLater = "5"
)
