package redis

import (
	"strconv"
	"strings"
)

// All databases share the same keys, because a lock's name must mean the same to every client. A
// key's database matters only to FLUSHDB, which must not free the locks of another application.
//
// The database is stored at the end of the lease's owner. For example, the client "worker" holds its
// leases as "worker" in database 0, and as "worker db=3" after SELECT 3.

const databaseMark = "db="

// errSelectInTransaction exists because all leases of a transaction get the same owner.
var errSelectInTransaction = errorReply("ERR SELECT cannot change the database inside MULTI or a script")

// selectDatabase implements SELECT.
func selectDatabase(tx *tx, args []string) (any, error) {
	database, err := parseInt(args[0])
	if err != nil {
		return nil, err
	}
	if database != tx.c.database && tx.inScriptOrMulti() {
		return nil, errSelectInTransaction
	}

	tx.c.database = database
	return status("OK"), nil
}

// withDatabase returns the owner of a lease that the named client holds in a database. Database 0
// needs no mark, unless the name itself ends with one.
func withDatabase(name string, database int64) string {
	if database == 0 && databaseOf(name) == 0 {
		return name
	}

	mark := databaseMark + strconv.FormatInt(database, 10)
	if name == "" {
		return mark
	}
	return name + " " + mark
}

// databaseOf returns the database that withDatabase has recorded in an owner.
func databaseOf(owner string) int64 {
	lastWord := owner[strings.LastIndexByte(owner, ' ')+1:]
	number, isMarked := strings.CutPrefix(lastWord, databaseMark)
	if !isMarked {
		return 0
	}

	database, err := strconv.ParseInt(number, 10, 64)
	if err != nil {
		return 0
	}
	return database
}
