package server_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

// listedNames are the names of the locks, tasks or limits that exist in TestListingMatrix.
var (
	listedNames = []string{"x-a", "x-a1", "x-a2", "x-b1", "x-c", "x-c1", "x-d"}
	listedName  = regexp.MustCompile(`\bx-\w+`)
)

// listingReaders has the permissions of some callers, and the names that each listing must show them.
var listingReaders = []struct{ permissions, want string }{
	{"read:x-a", "x-a"}, // not the names that start with it
	{"read:x-b", ""},    // nor the first of those, if the name itself is unused
	{"read:x-a read:x-a2 read:x-b read:x-d", "x-a x-a2 x-d"},
	{"read:x-a*", "x-a x-a1 x-a2"},
	{"lock:x-a1 task:x-c* break:x-d", "x-a1 x-c x-c1 x-d"},
	{"read:x-c lock:x-c read:x-c* read:x-c1", "x-c x-c1"}, // once, although the permissions overlap
	{"read:y*", ""},
	{"read:*", "x-a x-a1 x-a2 x-b1 x-c x-c1 x-d"},
}

// TestListingMatrix checks that every listing shows exactly the names that its caller may read.
func TestListingMatrix(t *testing.T) {
	for _, kind := range []struct {
		name               string
		method, path, body string   // the request that creates one
		listings           []string // HTTP paths and Redis commands
	}{
		{"locks", "POST", "/v1/locks/", `{"owner":"ann"}`, []string{
			"/v1/locks?limit=1", "/v1/locks?limit=2", "/v1/locks?prefix=x-", "/v1/locks?consistency=stale",
			"/v1/locks?contains=x&limit=1", "/v1/locks?owner=ann", "/v1/holdings?owner=ann&limit=1", "/status",
			"KEYS *", "KEYS x-*", "SCAN 0",
		}},
		{"tasks", "POST", "/v1/tasks/", `{"owner":"ann"}`, []string{"/v1/tasks?limit=1", "/v1/tasks?prefix=x-", "/v1/holdings?owner=ann"}},
		{"limits", "PUT", "/v1/limits/", `{"slots":3}`, []string{"/v1/limits?limit=1", "/v1/limits?all=true"}},
	} {
		t.Run(kind.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				srv := servertest.Start(t, withRedisAndMySQL)
				for _, name := range listedNames {
					srv.OK(kind.method, kind.path+name, kind.body)
				}

				for _, reader := range listingReaders {
					srv.AddToken("reader", strings.Fields(reader.permissions)...)
					for _, listing := range kind.listings {
						names := listedName.FindAllString(readListing(srv, listing, "reader"), -1)
						slices.Sort(names)
						if got := strings.Join(names, " "); got != reader.want {
							t.Errorf("%s with %q: got %q, want %q", listing, reader.permissions, got, reader.want)
						}
					}
				}
			})
		})
	}
}

// readListing returns the response to a Redis command, or all pages of an HTTP path.
func readListing(srv *servertest.Server, listing, secret string) string {
	srv.T.Helper()
	if !strings.HasPrefix(listing, "/") {
		client := connect(srv, "redis", nil, secret)
		defer func() { _ = client.Close() }()
		return client.exchange(listing)
	}

	var pages strings.Builder
	path := listing
	for range len(listedNames) + 1 {
		page := srv.Want(200, "*", "GET", path, "", servertest.Bearer(secret)...)
		pages.WriteString(page.Body)
		cursor, more := page.JSON(srv.T)["cursor"].(string)
		if !more {
			return pages.String()
		}
		path = withQuery(listing, "cursor="+cursor)
	}
	srv.T.Fatalf("%s has more pages than there are names", listing)
	return ""
}
