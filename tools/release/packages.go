package main

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// packages builds the Debian and RPM packages that deploy/package/nfpm.yaml describes.
func (r *release) packages(arch string, files []file) error {
	dir := filepath.Join(r.work, "package-"+arch)
	for _, f := range files {
		name := f.name
		content, err := os.ReadFile(f.path)
		if err != nil {
			return err
		}
		if strings.HasPrefix(name, "man/") {
			var b bytes.Buffer
			w, _ := gzip.NewWriterLevel(&b, gzip.BestCompression) // fails only for an invalid level
			_, _ = w.Write(content)
			_ = w.Close()
			name, content = name+".gz", b.Bytes()
		}
		to := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(to), 0o755), os.WriteFile(to, content, f.mode)); err != nil {
			return err
		}
	}
	settings, err := os.ReadFile(filepath.Join(r.root, "deploy/package/nfpm.yaml"))
	if err != nil {
		return err
	}
	text := strings.NewReplacer("${VERSION}", r.version, "${ARCH}", arch, "${FILES}", dir).Replace(string(settings))
	file := filepath.Join(dir, "nfpm.yaml")
	if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
		return err
	}
	// nfpm takes the modification times of directory trees from the file system.
	err = filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		return errors.Join(err, os.Chtimes(path, r.date, r.date))
	})
	if err != nil {
		return err
	}
	for _, kind := range []string{"deb", "rpm"} {
		if err := r.nfpm("package", "-p", kind, "-f", file, "-t", r.out); err != nil {
			return err
		}
	}
	return r.removeTildes()
}

// nfpm runs the version of nfpm that tools/release/go.mod pins. "go tool" would ignore goFlags, and
// so compile the standard library again.
func (r *release) nfpm(args ...string) error {
	run := []string{"run", "-modfile=tools/release/go.mod", "github.com/goreleaser/nfpm/v2/cmd/nfpm"}
	cmd := r.command([]string{fmt.Sprint("SOURCE_DATE_EPOCH=", r.date.Unix())}, "go", append(run, args...)...)
	cmd.Stdout = os.Stderr
	return cmd.Run()
}

// removeTildes renames the packages of a pre-release, whose version is written 1.0.0~rc.1. GitHub
// replaces the tilde in the name of a release asset, which then would not match SHA256SUMS.
func (r *release) removeTildes() error {
	packages, err := fs.Glob(os.DirFS(r.out), "*~*")
	for _, name := range packages {
		err = errors.Join(err, os.Rename(filepath.Join(r.out, name), filepath.Join(r.out, strings.ReplaceAll(name, "~", "-"))))
	}
	return err
}
