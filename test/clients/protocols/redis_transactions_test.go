//go:build linux && clients

package protocols

import (
	"math/rand/v2"
	"testing"
)

// compareRandomTransactions interleaves the transactions of one connection with the commands of
// another, on both servers.
func compareRandomTransactions(t *testing.T, ourHost, redisHost string) {
	ours := []*respConn{dialRedis(t, ourHost, "2"), dialRedis(t, ourHost, "2")}
	reference := []*respConn{dialRedis(t, redisHost, "2"), dialRedis(t, redisHost, "2")}
	random := rand.New(rand.NewPCG(*redisSeed, 1))
	pick := func(of ...string) string { return of[random.IntN(len(of))] }
	var history [][]string
	do := func(conn int, command ...string) {
		history = append(history, command)
		if got, want := ours[conn].do(command...), reference[conn].do(command...); got != want {
			t.Fatalf("seed %d: %.200q\n ours: %s\nRedis: %s", *redisSeed, history, got, want)
		}
	}
	change := func(conn int) {
		key, value := pick("a", "b", "c"), pick("x", "y")
		commands := [][]string{
			{"GET", key},
			{"DEL", key},
			{"SET", key, value, "NX", "PX", "600000"},
			{"SET", key, value, "XX", "PX", "600000"},
			{"PEXPIRE", key, "600000"},
			{"EVAL", release, "1", key, value},
			{"EVAL", extend, "1", key, value, "600000"},
			{"EVAL", redissonRenew, "2", "lock", "free", "600000", value, value},
		}
		if conn == 1 { // a transaction can change a hash only by one step
			commands = append(commands, []string{"EVAL", redissonLock, "1", "lock", "600000", value}, []string{"DEL", "lock"},
				[]string{"EVAL", "return redis.call('set', KEYS[1], 1, 'NX') and redis.call('del', KEYS[1])", "1", key})
		}
		do(conn, commands[random.IntN(len(commands))]...)
	}
	ours[0].do("FLUSHALL")
	reference[0].do("FLUSHALL")
	for range *redisRounds / 5 {
		history = nil
		for range random.IntN(3) {
			do(0, "WATCH", pick("a", "b", "c", "lock"))
			for range random.IntN(4) {
				change(1)
			}
		}
		do(0, "MULTI")
		for range random.IntN(3) {
			change(random.IntN(2))
		}
		do(0, pick("EXEC", "EXEC", "EXEC", "DISCARD"))
	}
}
