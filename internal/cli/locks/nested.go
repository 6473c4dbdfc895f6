package locks

import (
	"context"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

// outerKeysVariable lists the key files of the enclosing runs other than the innermost, whose file
// is in DOUBLEDUTCH_KEY_FILE.
const outerKeysVariable = "DOUBLEDUTCH_OUTER_KEY_FILES"

// OuterKeyFiles returns the key files of all runs that enclose this process.
func OuterKeyFiles() []string {
	var files []string
	for _, file := range append([]string{os.Getenv("DOUBLEDUTCH_KEY_FILE")}, filepath.SplitList(os.Getenv(outerKeysVariable))...) {
		if file != "" {
			files = append(files, file)
		}
	}
	return files
}

// outerKeys returns the lock keys of the enclosing runs.
func outerKeys() (keys []string) {
	for _, file := range OuterKeyFiles() {
		if key, err := cmdutil.ReadLockKey(file, nil); err == nil { // otherwise that run has ended
			keys = append(keys, key)
		}
	}
	return keys
}

// IsOuterTask reports whether the run that encloses this process holds the claim on the task.
func IsOuterTask(ctx context.Context, server *cmdutil.Client, name cmdutil.Name) bool {
	var a taskResponse
	return string(name) == os.Getenv("DOUBLEDUTCH_TASK") && server.Get(ctx, name.Path("tasks"), &a) == nil && a.Status == "running" &&
		strconv.FormatUint(a.Token, 10) == strings.TrimSpace(os.Getenv("DOUBLEDUTCH_TASK_TOKEN"))
}
