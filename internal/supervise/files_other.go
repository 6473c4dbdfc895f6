//go:build darwin || windows

package supervise

import "errors"

func (*fileSet) createInMemory(string) (path string, err error) {
	return "", errors.New("this system has no in-memory files")
}
