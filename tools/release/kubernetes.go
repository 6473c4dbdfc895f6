package main

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"regexp"
)

// imageNamePattern matches an optional registry and a path.
var imageNamePattern = regexp.MustCompile(`^([\w.-]+(:\d+)?/)?[a-z0-9._-]+(/[a-z0-9._-]+)*$`)

func checkImageName(image string) error {
	if !imageNamePattern.MatchString(image) {
		return fmt.Errorf("IMAGE is %q, but must be a lowercase name without a tag, such as registry.example/doubledutch", image)
	}
	return nil
}

// chart packages the Helm chart, with this release's image as its default.
func (r *release) chart(sources string) error {
	dir := filepath.Join(sources, "deploy", "helm")
	err := errors.Join(
		edit(filepath.Join(dir, "Chart.yaml"), `(?m)^version: .*`, fmt.Sprintf("version: %s\nappVersion: %q", semver(r.version), r.version)),
		edit(filepath.Join(dir, "values.yaml"), `(?m)^image: .*`, fmt.Sprintf("image: %q", r.imageName+":"+r.version)),
	)
	if err != nil {
		return err
	}
	return r.writeDirectory("doubledutch-"+semver(r.version)+".tgz", dir, "doubledutch")
}

// manifests packages the plain manifests. Their kustomization selects this release's image, for its
// components too.
func (r *release) manifests(sources string) error {
	dir := filepath.Join(sources, "deploy", "kubernetes")
	entry := fmt.Sprintf("  - name: doubledutch\n    newName: %q\n    newTag: %q", r.imageName, r.version)
	if err := edit(filepath.Join(dir, "kustomization.yaml"), `(?m)^  - name: doubledutch\b.*`, entry); err != nil {
		return err
	}
	prefix := "doubledutch_" + r.version + "_kubernetes"
	return r.writeDirectory(prefix+".tar.gz", dir, prefix)
}

// writeDirectory writes a compressed archive that unpacks the files of dir into the directory prefix.
func (r *release) writeDirectory(archive, dir, prefix string) error {
	files, err := filesBelow(dir, prefix)
	if err != nil {
		return err
	}
	return r.write(archive, func(w io.Writer) error {
		return writeGzip(w, func(w io.Writer) error { return writeTar(w, files, r.date) })
	})
}
