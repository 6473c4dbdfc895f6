package cli_test

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

// pagedServer lists 3000 locks in pages of 1000. It serves the second page only after printed is
// closed.
func pagedServer(t *testing.T, printed <-chan struct{}) string {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		page := len(r.FormValue("cursor"))
		most, _ := strconv.Atoi(r.FormValue("limit"))
		if page > 0 {
			select {
			case <-printed:
			case <-r.Context().Done():
				return
			}
		}
		cursor := fmt.Sprintf(`,"cursor":%q`, strings.Repeat("c", page+1))
		if page == 2 {
			cursor = ""
		}
		var locks []string
		for i := range min(most, 1000) {
			locks = append(locks, fmt.Sprintf(`{"name":"%s%04d","held":false,"holders":[],"queue_length":7}`, strings.Repeat("lock-", 3-page), 1000*page+i))
		}
		_, _ = fmt.Fprintf(w, `{"locks":[%s]%s}`, strings.Join(locks, ","), cursor)
	}))
	t.Cleanup(s.Close)
	return s.URL
}

// There can be millions of locks, so ls must not buffer them all.
func TestLsStreamsPages(t *testing.T) {
	for _, flags := range [][]string{{}, {"--json"}} {
		printed := make(chan struct{})
		cmd := doubledutch(t, append([]string{"ls", "--server", pagedServer(t, printed)}, flags...)...).command(t.Context())
		out, err := cmd.StdoutPipe()
		if err != nil {
			t.Fatal(err)
		}
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		var lines []string
		for s := bufio.NewScanner(out); s.Scan(); {
			lines = append(lines, s.Text())
			if strings.Contains(s.Text(), "lock-lock-lock-0000") {
				close(printed)
			}
		}
		if err := cmd.Wait(); err != nil {
			t.Error(err)
		}
		all := strings.Join(lines, "\n")
		if len(flags) > 0 {
			var list struct{ Locks []struct{ Name string } }
			if err := json.Unmarshal([]byte(all), &list); err != nil || len(list.Locks) != 3000 || list.Locks[2999].Name != "lock-2999" {
				t.Errorf("%d locks, %v", len(list.Locks), err)
			}
			var again strings.Builder
			if err := cmdutil.PrintRawJSON(&again, []byte(all)); err != nil || again.String() != all+"\n" {
				t.Errorf("%v: %.200s is not indented like other responses", err, all)
			}
			continue
		}
		for _, line := range lines[1:] {
			if len(line) != len(lines[1]) {
				t.Errorf("the columns of the pages differ:\n%s\n%s", lines[1], line)
				break
			}
		}
		if len(lines) != 3001 {
			t.Errorf("%d lines", len(lines))
		}
	}
}

func TestLsLimit(t *testing.T) {
	printed := make(chan struct{})
	close(printed)
	got := doubledutch(t, "ls", "--server", pagedServer(t, printed), "--limit", "1002").check(exitcode.OK, "lock-lock-1001")
	if n := strings.Count(got.out, "\n"); n != 1003 {
		t.Errorf("%d lines", n)
	}
}
