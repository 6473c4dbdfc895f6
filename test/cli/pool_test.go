package cli_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
)

func TestAcquireFromAPool(t *testing.T) {
	url, requests := fakeServer(t, respondWith(200, jsonType, `{"key":"`+aKey+`","token":7,"ttl":30,"expires_in":29,"names":[{"name":"b"}],"waited":0}`))
	config := filepath.Join(t.TempDir(), "config")
	if err := os.WriteFile(config, []byte(`{"acquire": {"any": "a,b", "count": 1}}`), 0o600); err != nil {
		t.Fatal(err)
	}
	const two = `"any":[{"name":"a"},{"name":"b"}],"count":1`
	for _, c := range []struct {
		args, env []string
		want      string
	}{
		{args: []string{"--any", "a,b"}, want: two},
		{args: []string{"--any", "a", "--any=b", "--count", "1"}, want: two},
		{env: []string{"DOUBLEDUTCH_ANY=a,b"}, want: two},
		{args: []string{"--config", config}, want: two},
		{args: []string{"--any", "Smith, John", "--any", "b", "--one-name", "--count=2"}, want: `"any":[{"name":"Smith, John"},{"name":"b"}],"count":2`},
	} {
		args := append([]string{"acquire", "--key", aKey, "--owner", "o", "--server", url}, c.args...)
		doubledutch(t, args...).withEnv(c.env...).check(exitcode.OK, `acquired "b": fencing token 7`)
		if req := <-requests; req.uri != "/v1/locks" || req.body != `{`+c.want+`,"key":"`+aKey+`","owner":"o"}` {
			t.Errorf("%q sent %s to %s", c.args, req.body, req.uri)
		}
	}
	for want, args := range map[string][]string{
		"contradict":                 {"c", "--any", "a,b"},
		"exclusive mode":             {"--any", "a,b", "-s"},
		"needs --any":                {"c", "--count", "1"},
		"from 1 to 2":                {"--any", "a,b", "--count", "3"},
		"twice":                      {"--any", "a,b", "--any", "a"},
		"--one-name":                 {"--any", "Smith, John"},
		`expected "<name>" or --any`: {},
	} {
		doubledutch(t, append([]string{"acquire", "--server", url}, args...)...).check(exitcode.Usage, want)
	}
	doubledutch(t, "acquire", "c", "--server", url).withEnv("DOUBLEDUTCH_ANY=a,b").check(exitcode.OK, "acquired")
	if req := <-requests; req.uri != "/v1/locks/c" {
		t.Errorf("DOUBLEDUTCH_ANY overrode the name: request to %s", req.uri)
	}
}
