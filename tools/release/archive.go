package main

import (
	"archive/tar"
	"archive/zip"
	"compress/gzip"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// file is an entry of an archive. A name that ends in a slash is a directory.
type file struct {
	name  string
	path  string // source of the content
	mode  fs.FileMode
	owner int
}

// filesBelow returns the files under dir in lexical order, with prefix prepended to their names.
func filesBelow(dir, prefix string) (files []file, err error) {
	err = filepath.WalkDir(dir, func(at string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		name, err := filepath.Rel(dir, at)
		files = append(files, file{name: path.Join(prefix, filepath.ToSlash(name)), path: at, mode: 0o644})
		return err
	})
	return files, err
}

// write creates a release artifact.
func (r *release) write(name string, content func(io.Writer) error) error {
	f, err := os.Create(filepath.Join(r.out, name))
	if err != nil {
		return err
	}
	return errors.Join(content(f), f.Close())
}

// within returns copies of files whose names are inside dir.
func within(dir string, files []file) []file {
	files = slices.Clone(files)
	for i := range files {
		files[i].name = dir + "/" + files[i].name
	}
	return files
}

// writeGzip uses the default compression level. The best level is much slower and saves very
// little.
func writeGzip(to io.Writer, content func(io.Writer) error) error {
	packed := gzip.NewWriter(to)
	return errors.Join(content(packed), packed.Close())
}

func writeTar(to io.Writer, files []file, date time.Time) error {
	archive := tar.NewWriter(to)
	for _, f := range files {
		header := &tar.Header{Name: f.name, Mode: int64(f.mode), Uid: f.owner, Gid: f.owner, ModTime: date, Format: tar.FormatUSTAR, Typeflag: tar.TypeReg}
		var content []byte
		if strings.HasSuffix(f.name, "/") {
			header.Typeflag = tar.TypeDir
		} else {
			var err error
			if content, err = os.ReadFile(f.path); err != nil {
				return err
			}
			header.Size = int64(len(content))
		}
		if err := archive.WriteHeader(header); err != nil {
			return err
		}
		if _, err := archive.Write(content); err != nil {
			return err
		}
	}
	return archive.Close()
}

func writeZip(to io.Writer, files []file, date time.Time) error {
	archive := zip.NewWriter(to)
	for _, f := range files {
		content, err := os.ReadFile(f.path)
		if err != nil {
			return err
		}
		header := &zip.FileHeader{Name: f.name, Method: zip.Deflate, Modified: date}
		header.SetMode(f.mode)
		w, err := archive.CreateHeader(header)
		if err != nil {
			return err
		}
		if _, err := w.Write(content); err != nil {
			return err
		}
	}
	return archive.Close()
}
