package mysql

import "time"

const (
	maxPacket      = 1 << 20  // bytes in a request; reported as @@max_allowed_packet
	maxLoginPacket = 16 << 10 // bytes in a request before login
	maxText        = 64 << 10 // bytes in a computed string
	maxResult      = 4 << 20  // bytes in a statement's values, together with the rows of open cursors
	maxDepth       = 100      // nesting depth of expressions
	maxOperands    = 10_000   // per statement, because a + b + c evaluates recursively
	maxParameters  = 1000     // per statement
	maxPrepared    = 1000     // prepared statements per connection
	maxPreparedAll = 16 << 20 // total bytes of their SQL text
	maxVariables   = 100      // user variables per connection
	maxLockName    = 64       // characters, as in MySQL
	maxUser        = 255      // bytes in a user name, which becomes the lock owner
	maxDigits      = 65       // digits in a DECIMAL, as in MySQL
	maxScale       = 30       // digits after the decimal point

	maxStatementSeconds = 31_536_000           // highest statement time limit
	loginTimeout        = 2 * time.Minute      // time allowed for logging in
	maxWait             = 365 * 24 * time.Hour // a longer GET_LOCK timeout means forever
)
