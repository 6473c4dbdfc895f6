package input

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/client/values"
)

func readTextOf(t *testing.T, content string) (string, error) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "settings.json")
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return ReadText(path)
}

func TestReadTextDecodesWhatEditorsAndShellsSave(t *testing.T) {
	for name, c := range map[string]struct{ content, want string }{
		"UTF-8":                 {"ü🔒\r\n", "ü🔒\r\n"},
		"UTF-8 with a mark":     {"\ufeffü🔒\n", "ü🔒\n"},
		"UTF-16, little-endian": {"\xff\xfe\xfc\x00\x3d\xd8\x12\xdd\n\x00", "ü🔒\n"},
		"UTF-16, big-endian":    {"\xfe\xff\x00\xfc\xd8\x3d\xdd\x12\x00\n", "ü🔒\n"},
		"empty":                 {"", ""},
		"only a mark":           {"\ufeff", ""},
	} {
		if got, err := readTextOf(t, c.content); got != c.want || err != nil {
			t.Errorf("%s: got %q, %v; want %q", name, got, err, c.want)
		}
	}
}

func TestReadTextErrorNamesTheFileAndTheCause(t *testing.T) {
	for name, c := range map[string]struct{ content, want string }{
		"Latin-1":               {"a\nM\xfcller\n", "line 2 is not UTF-8"},
		"Latin-1 after a mark":  {"\ufeffa\nM\xfcller\n", "line 2 is not UTF-8"},
		"Latin-1 in a far line": {strings.Repeat("a\n", 9999) + "\xfc", "line 10000 is not UTF-8"},
		"UTF-16 without a mark": {"a\x00\n\x00", "save it as UTF-8"},
		"UTF-32":                {"\xff\xfe\x00\x00a\x00\x00\x00", "save it as UTF-8"},
		"too large":             {strings.Repeat("a", values.MaxFile+1), "larger than 8 MiB"},
	} {
		_, err := readTextOf(t, c.content)
		if err == nil || !strings.Contains(err.Error(), "settings.json: ") || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v; want the file's name and %q", name, err, c.want)
		}
	}
}
