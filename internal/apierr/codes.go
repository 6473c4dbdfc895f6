package apierr

// Code identifies a kind of error. Codes are part of the public API: their spelling and meaning
// never change.
type Code string

// The codes that all protocols share. Each frontend maps them to its own statuses or error numbers.
const (
	// The request is invalid or not permitted.
	CodeInvalidRequest Code = "invalid_request"
	CodeInvalidName    Code = "invalid_name"
	CodeInvalidField   Code = "invalid_field"
	CodeUnauthorized   Code = "unauthorized"
	CodeForbidden      Code = "forbidden"

	// The request conflicts with the current state of the lock.
	CodeHeld         Code = "held"
	CodeDeadlock     Code = "deadlock"
	CodeModeMismatch Code = "mode_mismatch"
	CodeTooFewSlots  Code = "too_few_slots"
	CodeCancelled    Code = "cancelled"
	CodeNoSuccessor  Code = "no_successor"
	CodeRefused      Code = "refused"

	// The lock key, session or task claim does not match the request.
	CodeNotHeld         Code = "not_held"
	CodeBroken          Code = "broken"
	CodeKeySpent        Code = "key_spent"
	CodeKeyInUse        Code = "key_in_use"
	CodeNoSession       Code = "no_session"
	CodeSessionPrivate  Code = "session_private"
	CodeRequestTooOld   Code = "request_too_old"
	CodeRequestMismatch Code = "request_mismatch"
	CodeNoTask          Code = "no_task"
	CodeNotClaimant     Code = "not_claimant"
	CodeTaskChanged     Code = "task_changed"
	CodeSlotPassed      Code = "slot_passed"

	// A server limit or a quota was reached.
	CodeTooManyLocks    Code = "too_many_locks"
	CodeTooManyWaiters  Code = "too_many_waiters"
	CodeTooManySessions Code = "too_many_sessions"
	CodeTooManyKeys     Code = "too_many_keys"
	CodeTooManyHolders  Code = "too_many_holders"
	CodeTooMuchText     Code = "too_much_text"
	CodeTooManyTasks    Code = "too_many_tasks"
	CodeShareUsed       Code = "share_used"
	CodeTooFast         Code = "too_fast"

	// The server cannot process the request.
	CodeOverloaded      Code = "overloaded"
	CodeInternal        Code = "internal"
	CodeUnavailable     Code = "unavailable"
	CodeUnknown         Code = "unknown" // the request may have taken effect
	CodeDiskFull        Code = "disk_full"
	CodeNotYetSupported Code = "not_yet_supported"
)
