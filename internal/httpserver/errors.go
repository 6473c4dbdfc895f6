package httpserver

import (
	"net/http"

	"github.com/doubledutch-lock/doubledutch/internal/service"
)

// The codes that only HTTP has, beside those of the desk. The OpenAPI document describes each; codeTable says which status goes with it.
const (
	CodeInvalidBody      service.Code = "invalid_body"
	CodeTokenMissing     service.Code = "token_missing"
	CodeCrossSite        service.Code = "cross_site"
	CodeStaleToken       service.Code = "stale_token"
	CodeNotFound         service.Code = "not_found"
	CodeMethodNotAllowed service.Code = "method_not_allowed"
	CodeBodyTimeout      service.Code = "body_timeout"
	CodeBodyTooLarge     service.Code = "body_too_large"
	CodeUnsupportedMedia service.Code = "unsupported_media_type"
	CodeWrongHost        service.Code = "wrong_host"
	CodeTooManyStreams   service.Code = "too_many_streams"
)

// codeInfo is what the world sees of a code beside the sentence of the single case.
type codeInfo struct {
	status int
	title  string
	// Seconds for the Retry-After header; empty: none.
	retryAfter string
}

// codeTable is the one mapping from codes to HTTP.
var codeTable = map[service.Code]codeInfo{
	service.CodeInvalidRequest:  {http.StatusBadRequest, "The request is not valid", ""},
	service.CodeInvalidName:     {http.StatusBadRequest, "The name is not valid", ""},
	CodeInvalidBody:             {http.StatusBadRequest, "The body is not the JSON that was expected", ""},
	service.CodeInvalidField:    {http.StatusBadRequest, "A field or parameter is not valid", ""},
	service.CodeUnauthorized:    {http.StatusUnauthorized, "An API key is needed", ""},
	service.CodeForbidden:       {http.StatusForbidden, "The token lacks a right", ""},
	CodeTokenMissing:            {http.StatusUnauthorized, "A fencing token is needed", ""},
	CodeStaleToken:              {http.StatusForbidden, "The fencing token is not good any more", ""},
	CodeCrossSite:               {http.StatusForbidden, "Requests from other web sites are refused", ""},
	CodeNotFound:                {http.StatusNotFound, "There is nothing at this path", ""},
	service.CodeNotHeld:         {http.StatusNotFound, "The key does not hold the lock", ""},
	service.CodeNoSession:       {http.StatusNotFound, "There is no such session", ""},
	CodeMethodNotAllowed:        {http.StatusMethodNotAllowed, "The path does not take this method", ""},
	CodeBodyTimeout:             {http.StatusRequestTimeout, "The body did not arrive in time", ""},
	service.CodeHeld:            {http.StatusConflict, "The lock is held", ""},
	service.CodeBroken:          {http.StatusConflict, "The hold was broken", ""},
	service.CodeNoSuccessor:     {http.StatusConflict, "The lock cannot be handed over", ""},
	service.CodeCancelled:       {http.StatusConflict, "The place in the queue was lost", ""},
	service.CodeDeadlock:        {http.StatusConflict, "The request would wait for itself", ""},
	service.CodeTooFewSlots:     {http.StatusConflict, "The lock has fewer slots than that", ""},
	service.CodeModeMismatch:    {http.StatusConflict, "The lock is used in another way", ""},
	service.CodeKeySpent:        {http.StatusConflict, "The key has been used up", ""},
	service.CodeKeyInUse:        {http.StatusConflict, "The key stands for something else", ""},
	service.CodeSessionPrivate:  {http.StatusConflict, "The session belongs to a single lock", ""},
	service.CodeRequestTooOld:   {http.StatusConflict, "The request number is too old", ""},
	service.CodeRefused:         {http.StatusConflict, "The cluster does not take the change", ""},
	CodeBodyTooLarge:            {http.StatusRequestEntityTooLarge, "The body is too large", ""},
	CodeUnsupportedMedia:        {http.StatusUnsupportedMediaType, "The body must be JSON", ""},
	CodeWrongHost:               {http.StatusMisdirectedRequest, "This server does not answer for that host", ""},
	service.CodeRequestMismatch: {http.StatusUnprocessableEntity, "The request number was used for another request", ""},
	service.CodeTooManyLocks:    {http.StatusTooManyRequests, "There are too many locks", retryLater},
	service.CodeTooManyWaiters:  {http.StatusTooManyRequests, "Too many wait for the lock", retryLater},
	service.CodeTooManySessions: {http.StatusTooManyRequests, "There are too many sessions", retryLater},
	service.CodeTooManyKeys:     {http.StatusTooManyRequests, "There are too many holds and places", retryLater},
	service.CodeTooManyHolders:  {http.StatusTooManyRequests, "Too many hold the lock", retryLater},
	service.CodeTooMuchText:     {http.StatusTooManyRequests, "The texts take too much room", retryLater},
	service.CodeTooManyTasks:    {http.StatusTooManyRequests, "There are too many tasks", retryLater},
	service.CodeShareUsed:       {http.StatusTooManyRequests, "The token has its share", retryLater},
	service.CodeTooFast:         {http.StatusTooManyRequests, "The token asks too often", retrySoon},
	CodeTooManyStreams:          {http.StatusTooManyRequests, "Too many follow events", retryLater},
	service.CodeNoTask:          {http.StatusNotFound, "There is no record of the task", ""},
	service.CodeNotClaimant:     {http.StatusConflict, "The key does not have the claim on the task", ""},
	service.CodeTaskChanged:     {http.StatusConflict, "The task stands otherwise", ""},
	service.CodeSlotPassed:      {http.StatusServiceUnavailable, "The slot of the schedule is not known", retrySoon},
	service.CodeOverloaded:      {http.StatusTooManyRequests, "The server is overloaded", retrySoon},
	service.CodeInternal:        {http.StatusInternalServerError, "The server made a mistake", ""},
	service.CodeUnavailable:     {http.StatusServiceUnavailable, "The server cannot answer now", retrySoon},
	service.CodeUnknown:         {http.StatusServiceUnavailable, "The outcome is not known", retrySoon},
	service.CodeDiskFull:        {http.StatusInsufficientStorage, "The server's disk is full", retryLater},
	service.CodeNotYetSupported: {http.StatusNotImplemented, "The cluster is not upgraded yet", ""},
}

// Status returns the status and the title that go with a code.
func Status(code service.Code) (status int, title string) {
	info := codeTable[code]
	return info.status, info.title
}

// What clients are told to wait before they try again.
const (
	retrySoon  = "1"
	retryLater = "5"
)
