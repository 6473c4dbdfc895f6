package redis

import "testing"

func TestFlushDBDeletesOnlyTheKeysOfItsDatabase(t *testing.T) {
	for name, acquire := range map[string][]string{
		"SET NX":  setNXCommand("job", "mine"),
		"SET":     {"SET", "job", "mine"},
		"HINCRBY": {"HINCRBY", "job", "mine", "1"},
		"script":  {"EVAL", "return redis.call('set', KEYS[1], 'mine')", "1", "job"},
	} {
		for holderDatabase, otherDatabase := range map[string]string{"0": "1", "1": "0", "2": "12"} {
			t.Run(name+" in database "+holderDatabase, func(t *testing.T) {
				s := newServer(t)
				holder := s.connect()
				holder.expect("+OK", "SELECT", holderDatabase)
				holder.do(acquire...)

				operator := s.connect()
				operator.expect("+OK", "SELECT", otherDatabase)
				operator.expect("+OK", "FLUSHDB")
				operator.expect(":1", "EXISTS", "job")

				operator.expect("+OK", "SELECT", holderDatabase)
				operator.expect("+OK", "FLUSHDB")
				operator.expect(":0", "EXISTS", "job")
			})
		}
	}
}

func TestFlushAllDeletesTheKeysOfEveryDatabase(t *testing.T) {
	c := newServer(t).connect()
	c.expect("+OK", "SET", "zero", "mine")
	c.expect("+OK", "SELECT", "1")
	c.expect("+OK", "SET", "one", "mine")
	c.expect("+OK", "SELECT", "2")

	c.expect("+OK", "FLUSHALL")
	c.expect(":0", "DBSIZE")
}

func TestFlushDBDeletesKeysOfItsOwnTransaction(t *testing.T) {
	c := newServer(t).connect()
	c.expect("+OK", "SELECT", "1")
	c.expectMulti("[+OK +OK :0]", "SET job mine", "FLUSHDB", "EXISTS job")
}

func TestClientNameDoesNotChooseTheDatabase(t *testing.T) {
	c := newServer(t).connect()
	c.expect("+OK", "CLIENT", "SETNAME", "db=1")
	c.expect("+OK", "SET", "job", "mine")

	c.expect("+OK", "SELECT", "1")
	c.expect("+OK", "FLUSHDB")
	c.expect(":1", "EXISTS", "job")
}

func TestOnlyResetReturnsToDatabaseZero(t *testing.T) {
	s := newServer(t)
	s.connect().expect("+OK", "SET", "job", "mine")
	c := s.connect()
	c.expect("+OK", "SELECT", "1")

	c.do("AUTH", "default", "secret")
	c.expect("+OK", "FLUSHDB")
	c.expect(":1", "EXISTS", "job")

	c.expect("+RESET", "RESET")
	c.expect("+OK", "FLUSHDB")
	c.expect(":0", "EXISTS", "job")
}

func TestTransactionCannotChangeTheDatabase(t *testing.T) {
	const rejection = "-ERR SELECT cannot change the database inside MULTI or a script"
	c := newServer(t).connect()
	c.expect("+OK", "SELECT", "1")

	c.expectMulti("[+OK "+rejection+"]", "SELECT 1", "SELECT 2")
	c.expect("+OK", "EVAL", "return redis.call('select', 1)", "0")
	c.expect(rejection, "EVAL", "return redis.pcall('select', 2)", "0")
}
