//go:build !linux

package run

import "errors"

// remember fails: on this system, a file has to be on a disk.
func (*keyFiles) remember(_ *string, key string) error {
	if key == "" {
		return nil
	}
	return errors.New("there is no directory to write to")
}
