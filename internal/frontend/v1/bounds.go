package v1

// The limits of this interface. Those of HTTP stand in package web, and those of the lock table are replicated settings.
const (
	defaultListLimit = 100
	maxListLimit     = 1000
	// How many locks one request searches at most; if it looks for an owner, holders and waiting clients count, too. The next page
	// continues there.
	maxSearched = 100_000
	// After this many owners, others can use the table again.
	ownersStep = 2000
	// How many holders and waiters of one lock or keys of one session an answer shows, and how many holders per lock a
	// listing shows. Counts are always whole.
	maxShown       = 1000
	maxShownListed = 10
	// Streams of events at a time. Each of them filters all events.
	maxEventStreams = 1000
	// The greatest token: every program can read numbers up to this.
	maxToken = 1<<53 - 1
	// Tokens that one request can verify.
	maxVerified = 1000
	// How many locks one step of a streamed listing reads under the table's protection.
	listStep = 256
)
