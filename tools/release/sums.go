package main

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
)

// writeSums writes SHA256SUMS, and the Homebrew formula, which contains some of the checksums.
func (r *release) writeSums() error {
	files, err := os.ReadDir(r.out)
	if err != nil {
		return err
	}
	r.sums = map[string]string{}
	var list strings.Builder
	for _, file := range files {
		sum, err := sumOf(filepath.Join(r.out, file.Name()))
		if err != nil {
			return err
		}
		r.sums[file.Name()] = sum
		fmt.Fprintf(&list, "%s  %s\n", sum, file.Name())
	}
	formula, err := os.ReadFile(filepath.Join(r.root, "deploy/package/doubledutch.rb"))
	if err != nil {
		return err
	}
	text := strings.ReplaceAll(string(formula), "VERSION", r.version)
	for name, sum := range r.sums {
		text = strings.ReplaceAll(text, "SHA256 of "+name, sum)
	}
	return errors.Join(os.WriteFile(filepath.Join(r.out, "SHA256SUMS"), []byte(list.String()), 0o644),
		os.WriteFile(filepath.Join(r.out, "doubledutch.rb"), []byte(text), 0o644))
}

func sumOf(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer func() { _ = f.Close() }()
	h := sha256.New()
	_, err = io.Copy(h, f)
	return fmt.Sprintf("%x", h.Sum(nil)), err
}
