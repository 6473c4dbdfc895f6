package server_test

// A portRule says which permissions an operation of the Redis or the MySQL port needs.
//
// The access token "holder" holds "lock:a" with the value "mine", and "lock:free" is free. The
// permissions are on these names. Each caller may do anything with "own1" and "own2", which stand on
// both sides of the name that matters in a list.
type portRule struct {
	operation string // Redis commands separated by "; ", or one SQL statement
	holder    string // the permissions that the holder's access token needs
	other     string // the permissions that any other access token needs
	// shows is a part of the response that only a permitted caller gets. Without it, the operation
	// must succeed for a permitted caller, and be denied to all others.
	shows string
}

// noPermission means that any authenticated caller is permitted.
const noPermission = ""

// redisScripts has the scripts that portPermissions refers to. The fast path recognises the first four.
var redisScripts = map[string]string{
	"$acquire": `return redis.call('set', KEYS[1], ARGV[1], 'NX', 'PX', ARGV[2])`,
	"$renew":   `if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('pexpire', KEYS[1], ARGV[2]) end`,
	"$release": `if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end`,
	"$acquireOrRenew": `local value = redis.call('get', KEYS[1])
		if value == ARGV[1] then redis.call('pexpire', KEYS[1], ARGV[2]) return true end
		if not value then redis.call('set', KEYS[1], ARGV[1], 'PX', ARGV[2]) return true end
		return false`,
	"$renewEach": `for _, key in ipairs(KEYS) do
		if redis.call('get', key) == ARGV[1] then redis.call('pexpire', key, ARGV[2]) end end`,
	"$releaseEach": `for _, key in ipairs(KEYS) do
		if redis.call('get', key) == ARGV[1] then redis.call('del', key) end end`,
	"$call": `return redis.call(unpack(ARGV))`,
}

// portPermissions must have a rule for each Redis command.
var portPermissions = map[string][]portRule{
	"mysql": {
		{"SELECT GET_LOCK('lock:free', 0)", "lock", "lock", ""},
		{"SELECT GET_LOCK('lock:a', 0)", "lock", "lock", ""},
		{"DO GET_LOCK('own1', 0), GET_LOCK('lock:free', 0), GET_LOCK('own2', 0)", "lock", "lock", ""},
		{"SELECT RELEASE_LOCK('lock:a')", "lock", "read", ""}, // others only learn that it is held
		{"SELECT IS_FREE_LOCK('lock:a')", "read", "read", ""},
		{"SELECT IS_USED_LOCK('lock:a')", "read", "read", ""},

		// These concern only the connection's own locks.
		{"SELECT LOCK_TOKEN('lock:a')", noPermission, noPermission, ""},
		{"SELECT RELEASE_ALL_LOCKS()", noPermission, noPermission, ""},

		// $id is the holder's connection, which might hold any lock.
		{"KILL $id", noPermission, "break:*", ""},
		{"KILL CONNECTION $id", noPermission, "break:*", ""},
		{"KILL QUERY $id", noPermission, "break:*", ""},
	},

	"redis": {
		// Reading.
		{"GET lock:a", "read", "read", ""},
		{"GETRANGE lock:a 0 1", "read", "read", ""},
		{"SUBSTR lock:a 0 1", "read", "read", ""},
		{"STRLEN lock:a", "read", "read", ""},
		{"TYPE lock:a", "read", "read", ""},
		{"TTL lock:a", "read", "read", ""},
		{"PTTL lock:a", "read", "read", ""},
		{"HEXISTS lock:free mine", "read", "read", ""},
		{"HGET lock:free mine", "read", "read", ""},
		{"LOCK.TOKEN lock:a mine", "read", "read", ""},
		{"GET redisson_lock_token:{lock:a}", "read", "read", ""},

		// Acquiring.
		{"SET lock:free new", "lock", "lock", ""},
		{"SETNX lock:free new", "lock", "lock", ""},
		{"HINCRBY lock:free new 1", "lock", "lock", ""},

		// Renewing and releasing.
		{"EXPIRE lock:a 60", "lock", "break", ""},
		{"PEXPIRE lock:a 60000", "lock", "break", ""},
		{"EXPIREAT lock:a 1", "lock", "break", ""},
		{"PEXPIREAT lock:a 1", "lock", "break", ""},
		{"PERSIST lock:a", "lock", "break", ""},
		{"GETDEL lock:a", "lock", "break", ""},
		{"DELEX lock:a", "lock", "break", ""},

		// Replacing, which is a release and an acquire.
		{"SET lock:a new", "lock", "lock and break", ""},
		{"GETSET lock:a new", "lock", "lock and break", ""},
		{"SETEX lock:a 60 new", "lock", "lock and break", ""},
		{"PSETEX lock:a 60000 new", "lock", "lock and break", ""},

		// The fast path, which requires the lock permission before it knows whose lease it is.
		{"SET lock:free new NX EX 60", "lock", "lock", ""},
		{"SET lock:a mine IFEQ mine EX 60", "lock", "lock and break", ""},
		{"DELEX lock:a IFEQ mine", "lock", "lock and break", ""},
		{"DELIFEQ lock:a mine", "lock", "lock and break", ""},
		{"EVAL $acquire 1 lock:free new 60000", "lock", "lock", ""},
		{"EVAL $acquireOrRenew 1 lock:free new 60000", "lock", "lock", ""},
		{"EVAL $acquireOrRenew 1 lock:a mine 60000", "lock", "lock and break", ""},
		{"EVALSHA $renew 1 lock:a mine 60000", "lock", "lock and break", ""},
		{"EVALSHA $release 1 lock:a mine", "lock", "lock and break", ""},
		{"SET own1 new NX EX 60; SET lock:free new NX EX 60; SET own2 new NX EX 60", "lock", "lock", ""},

		// Lists of names.
		{"MGET own1 lock:a own2", "read", "read", ""},
		{"EXISTS own1 lock:a own2", "read", "read", ""},
		{"WATCH own1 lock:a own2", "read", "read", ""},
		{"MSET own1 new lock:free new own2 new", "lock", "lock", ""},
		{"MSETNX own1 new lock:free new own2 new", "lock", "lock", ""},
		{"DEL own1 lock:a own2", "lock", "break", ""},
		{"UNLINK own1 lock:a own2", "lock", "break", ""},

		// Scripts that treat each key alike, and run without reading the lock table first.
		{"EVAL $renewEach 3 own1 lock:a own2 mine 60000", "lock", "break", ""},
		{"EVAL $releaseEach 3 own1 lock:a own2 mine", "lock", "break", ""},

		// Other scripts, with declared and undeclared keys, and transactions.
		{"EVAL_RO $call 3 own1 lock:a own2 MGET own1 lock:a", "read", "read", ""},
		{"EVALSHA_RO $call 0 GET lock:a", "read", "read", ""},
		{"EVAL $call 0 INCR redisson_lock_token:{lock:a}", "read", "read", ""},
		{"EVAL $call 0 PUBLISH redisson_lock__channel:{lock:a} 0", noPermission, noPermission, ""},
		{"EVAL $call 1 own1 DEL lock:a", "lock", "break", ""},
		{"MULTI; SET own1 new; DEL lock:a; SET own2 new; EXEC", "lock", "break", ""},

		// A signal list has the permissions of its lock.
		{"LLEN lock-signal:a", "read", "read", ""},
		{"BLPOP lock-signal:a 0", "read", "read", ""},
		{"LPUSH lock-signal:a 1", "lock or break", "lock or break", ""},
		{"LTRIM lock.event:a 0 0", "lock or break", "lock or break", ""},

		// These omit the locks that the caller may not read.
		{"KEYS *", "read", "read", "lock:a"},
		{"SCAN 0", "read", "read", "lock:a"},
		{"DBSIZE", "read", "read", ":1"},
		{"SUBSCRIBE redisson_lock__channel:{lock:a}", "read", "read", "message"},
		{"PSUBSCRIBE lock-channel:*", "read", "read", "pmessage"},
		{"FLUSHDB; EXISTS lock:a", "lock", "break", ":0"},
		{"FLUSHALL; EXISTS lock:a", "lock", "break", ":0"},

		// These concern no lock.
		{"PING; ECHO text; TIME; SELECT 1; WAIT 0 0", noPermission, noPermission, ""},
		{"INFO; ROLE; COMMAND; CONFIG GET save; SCRIPT LOAD $call", noPermission, noPermission, ""},
		{"MULTI; DISCARD; UNWATCH; UNSUBSCRIBE; PUNSUBSCRIBE", noPermission, noPermission, ""},
		{"HELLO 2; CLIENT ID; RESET; AUTH other; QUIT", noPermission, noPermission, ""},
		{"CLUSTER INFO; READONLY; READWRITE", noPermission, noPermission, "cluster support disabled"},
	},
}
