//go:build linux && torture

package torture

// evicted returns an acknowledged force-release of the lease with this fencing token.
func evicted(from, to int64, token uint64) *op {
	return &op{
		Client: "operator", Node: "n1", Kind: forceRelease, Eviction: eviction{"db", token},
		Call: ms(from), Return: ms(to), Status: 202,
	}
}

func broken(o *op) *op { return rejected(o, 409, "broken") }

// afterEviction returns a history in which the lease of "a", which lasts for 2 seconds, is stopping.
func afterEviction(ops ...*op) []*op { return append(afterGrant(evicted(2, 3, 1)), ops...) }

var evictionCases = []checkerCase{
	{"a grant while the holder stops", "S16", afterEviction(acquired("b", 4, 5, 2))},
	{"a grant once the holder has been told", "S16", afterEviction(broken(renewed("a", 4, 5)), acquired("b", 6, 7, 2))},
	{"a grant after the holder has stopped", legal, afterEviction(broken(released("a", 4, 5)), acquired("b", 6, 7, 2))},
	{"a grant after a stopping lease has expired", legal, afterEviction(acquired("b", 4, 2001, 2))},
	{"a force-release acts at once", "S16", afterGrant(rejected(evicted(2, 3, 1), 200, ""))},
	{"a stopping lease is renewed", "S16", afterEviction(renewed("a", 4, 5))},
	{"a renewal overlaps the force-release", legal, afterEviction(renewed("a", 2, 5))},
	{"a stopping lease outlasts its release", "S16", afterEviction(broken(released("a", 4, 5)), readBack(6, 7, "oa", 1))},
	{"a read overlaps the release of a stopping lease", legal, afterEviction(broken(released("a", 4, 7)), readBack(5, 6, "oa", 1))},
	{"a force-release hits another lease", "S4", afterGrant(evicted(2, 3, 7), broken(renewed("a", 4, 5)))},
	{"a force-release without a response takes effect", legal, afterGrant(lost(evicted(2, 3, 1)), broken(renewed("a", 4, 5)))},
	{"an undelivered lease is force-released", legal, []*op{broken(acquired("a", 0, 9, 0)), readBack(1, 2, "oa", 1), evicted(3, 4, 1)}},
}
