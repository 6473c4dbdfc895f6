package cmdutil

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
)

func TestReadLockKey(t *testing.T) {
	for name, content := range map[string]string{
		"plain": aKey, "Windows": aKey + "\r\n", "with a mark": "\ufeff" + aKey + "\r\nmore", "quoted": `"` + aKey + `"`,
		"UTF-16": "\xff\xfe" + utf16le(aKey+"\r\n"),
	} {
		path := filepath.Join(t.TempDir(), "key")
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		key, err := (&LockKeyFlags{KeyFile: path}).LoadLockKey(nil)
		if key != aKey || err != nil {
			t.Errorf("%s: %q, %v", name, key, err)
		}
	}
	if _, err := (&LockKeyFlags{Key: "two words"}).LoadLockKey(nil); exitcode.Of(err) != exitcode.Usage {
		t.Error(err)
	}
	if _, err := (&LockKeyFlags{KeyFile: "/nowhere/key"}).LoadLockKey(nil); !errors.Is(err, os.ErrNotExist) {
		t.Error(err)
	}
}

const aKey = "0123456789abcdefghijABCDEFGHIJ00"

// utf16le encodes ASCII text the way Windows PowerShell saves it.
func utf16le(ascii string) string { return strings.Join(strings.Split(ascii, ""), "\x00") + "\x00" }
