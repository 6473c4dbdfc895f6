package apierr

// Code names what went wrong. Its spelling is part of the interface and never changes its meaning.
type Code string

// The codes that do not belong to one protocol. Each door says in its own way which is which: a status, an error number, a word.
const (
	// The request itself is wrong.
	CodeInvalidRequest Code = "invalid_request"
	CodeInvalidName    Code = "invalid_name"
	CodeInvalidField   Code = "invalid_field"
	CodeUnauthorized   Code = "unauthorized"
	CodeForbidden      Code = "forbidden"
	// Somebody else, or another use, is in the way.
	CodeHeld         Code = "held"
	CodeDeadlock     Code = "deadlock"
	CodeModeMismatch Code = "mode_mismatch"
	CodeTooFewSlots  Code = "too_few_slots"
	CodeCancelled    Code = "cancelled"
	CodeNoSuccessor  Code = "no_successor"
	CodeRefused      Code = "refused"
	// The key or session does not stand for what was asked.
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
	// A limit is reached.
	CodeTooManyLocks    Code = "too_many_locks"
	CodeTooManyWaiters  Code = "too_many_waiters"
	CodeTooManySessions Code = "too_many_sessions"
	CodeTooManyKeys     Code = "too_many_keys"
	CodeTooManyHolders  Code = "too_many_holders"
	CodeTooMuchText     Code = "too_much_text"
	CodeTooManyTasks    Code = "too_many_tasks"
	CodeShareUsed       Code = "share_used"
	CodeTooFast         Code = "too_fast"
	// The server cannot do it now, or at all.
	CodeOverloaded      Code = "overloaded"
	CodeInternal        Code = "internal"
	CodeUnavailable     Code = "unavailable"
	CodeUnknown         Code = "unknown" // it may have taken effect
	CodeDiskFull        Code = "disk_full"
	CodeNotYetSupported Code = "not_yet_supported"
)
