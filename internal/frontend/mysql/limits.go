package mysql

import "time"

const (
	maxPacket      = 1 << 20  // a request; also what @@max_allowed_packet says
	maxLoginPacket = 16 << 10 // a request of a client that has not logged in
	maxText        = 64 << 10 // a text that an expression makes
	maxDepth       = 100      // of expressions in each other
	maxOperands    = 10_000   // of the expressions of a statement: a + b + c is as deep as it is long
	maxParameters  = 1000     // of one statement
	maxPrepared    = 1000     // statements of one connection
	maxPreparedAll = 16 << 20 // all of their texts
	maxVariables   = 100      // of one connection
	maxLockName    = 64       // characters, as in MySQL
	maxUser        = 255      // bytes; it becomes the owner of locks
	maxDigits      = 65       // of an exact number, as in MySQL
	maxScale       = 30       // of those behind the point

	maxStatementSeconds = 31_536_000           // how long the time limit of a statement can be
	loginTimeout        = 2 * time.Minute      // how long a client may take to log in
	longestWait         = 365 * 24 * time.Hour // for a lock; a longer one has no end
)
