package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"github.com/moby/buildkit/frontend/dockerfile/parser"
)

// imageUser is the user ID in the image. It must match the Dockerfile.
const imageUser = 65532

// caBundle is the file in which Go looks for the system's CAs first. It must match the Dockerfile.
const caBundle = "etc/ssl/certs/ca-certificates.crt"

// image writes a multi-platform container image as an OCI archive, without a container engine.
// binaries is keyed by architecture. The files and settings are those that the Dockerfile
// specifies.
func (r *release) image(binaries map[string]string) error {
	config, err := r.imageConfig()
	if err != nil {
		return err
	}
	licenses, err := filesBelow(filepath.Join(r.work, "licenses"), "licenses")
	if err != nil {
		return err
	}
	cas, err := r.writeCABundle()
	if err != nil {
		return err
	}
	zones, err := r.fetchZoneinfo()
	if err != nil {
		return err
	}
	var index v1.ImageIndex = mutate.IndexMediaType(empty.Index, types.OCIImageIndex)
	var dockerManifest tarball.Manifest
	for _, arch := range slices.Sorted(maps.Keys(binaries)) {
		files := []file{{name: "bin/doubledutch", path: binaries[arch], mode: 0o755}, {name: "data/", mode: 0o700, owner: imageUser}, cas}
		img, err := r.imageOf(slices.Concat(files, licenses, zones), &v1.ConfigFile{
			OS: "linux", Architecture: arch, Config: *config, Created: v1.Time{Time: r.date}, RootFS: v1.RootFS{Type: "layers"},
		})
		if err != nil {
			return err
		}
		tag := "doubledutch:" + r.version
		if len(dockerManifest) > 0 {
			tag += "-" + arch
		}
		entry, err := dockerEntry(img, tag)
		if err != nil {
			return err
		}
		dockerManifest = append(dockerManifest, entry)
		index = mutate.AppendManifests(index, mutate.IndexAddendum{Add: img, Platform: &v1.Platform{OS: "linux", Architecture: arch}})
	}
	dir := filepath.Join(r.work, "image")
	path, err := layout.Write(dir, empty.Index)
	if err != nil {
		return err
	}
	// The second annotation is the name that Docker gives the loaded image.
	names := map[string]string{"org.opencontainers.image.ref.name": r.version, "io.containerd.image.name": "docker.io/library/doubledutch:" + r.version}
	if err := path.AppendIndex(index, layout.WithAnnotations(names)); err != nil {
		return err
	}
	manifest, err := json.Marshal(dockerManifest)
	if err != nil {
		return err
	}
	if err := path.WriteFile("manifest.json", manifest, 0o644); err != nil {
		return err
	}
	files, err := filesBelow(dir, "")
	if err != nil {
		return err
	}
	return r.write("doubledutch_"+r.version+"_image.tar", func(w io.Writer) error { return writeTar(w, files, r.date) })
}

// dockerEntry describes an image for manifest.json, which Docker's classic image store reads
// instead of the OCI index. That store has no multi-platform images, so each architecture needs its
// own tag.
func dockerEntry(img v1.Image, tag string) (tarball.Descriptor, error) {
	manifest, err := img.Manifest()
	if err != nil {
		return tarball.Descriptor{}, err
	}
	blob := func(d v1.Descriptor) string { return "blobs/" + d.Digest.Algorithm + "/" + d.Digest.Hex }
	entry := tarball.Descriptor{Config: blob(manifest.Config), RepoTags: []string{tag}}
	for _, layer := range manifest.Layers {
		entry.Layers = append(entry.Layers, blob(layer))
	}
	return entry, nil
}

// imageOf builds an image with all files in one layer.
func (r *release) imageOf(files []file, config *v1.ConfigFile) (v1.Image, error) {
	var content bytes.Buffer
	if err := writeTar(&content, files, r.date); err != nil {
		return nil, err
	}
	layer, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(content.Bytes())), nil }, tarball.WithMediaType(types.OCILayer), tarball.WithCompressedCaching)
	if err != nil {
		return nil, err
	}
	img := mutate.ConfigMediaType(mutate.MediaType(empty.Image, types.OCIManifestSchema1), types.OCIConfigJSON)
	if img, err = mutate.ConfigFile(img, config); err != nil {
		return nil, err
	}
	return mutate.Append(img, mutate.Addendum{Layer: layer, History: v1.History{Created: config.Created, CreatedBy: "make release"}})
}

// imageConfig reads the settings of the last stage of the Dockerfile.
func (r *release) imageConfig() (*v1.Config, error) {
	f, err := os.Open(filepath.Join(r.root, "Dockerfile"))
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()
	parsed, err := parser.Parse(f)
	if err != nil {
		return nil, err
	}
	c := &v1.Config{Labels: map[string]string{
		"org.opencontainers.image.title": "doubledutch", "org.opencontainers.image.version": r.version, "org.opencontainers.image.licenses": "Apache-2.0",
		"org.opencontainers.image.source": "https://github.com/doubledutch-lock/doubledutch",
	}}
	stage := parsed.AST.Children
	for i, line := range stage {
		if strings.EqualFold(line.Value, "from") {
			stage = parsed.AST.Children[i:]
		}
	}
	for _, line := range stage {
		if err := set(c, line); err != nil {
			return nil, fmt.Errorf("line %d of the Dockerfile: %w", line.StartLine, err)
		}
	}
	return c, nil
}

// set applies a Dockerfile instruction to the image configuration.
func set(c *v1.Config, line *parser.Node) error {
	var words []string
	for n := line.Next; n != nil; n = n.Next {
		words = append(words, n.Value)
	}
	switch strings.ToLower(line.Value) {
	case "from", "copy":
	case "user":
		c.User = words[0]
	case "env":
		for pair := range slices.Chunk(words, 3) { // name, value, separator
			c.Env = append(c.Env, pair[0]+"="+pair[1])
		}
	case "volume":
		c.Volumes = map[string]struct{}{words[0]: {}}
	case "expose":
		c.ExposedPorts = map[string]struct{}{words[0] + "/tcp": {}}
	case "stopsignal":
		c.StopSignal = words[0]
	case "entrypoint":
		c.Entrypoint = words
	case "cmd":
		c.Cmd = words
	case "healthcheck":
		return setHealth(c, words, line.Flags)
	default:
		return errors.New("unsupported instruction " + line.Value)
	}
	return nil
}

func setHealth(c *v1.Config, words, flags []string) (err error) {
	h := &v1.HealthConfig{Test: words, Retries: 3}
	for _, flag := range flags {
		name, value, _ := strings.Cut(flag, "=")
		switch name {
		case "--interval":
			h.Interval, err = time.ParseDuration(value)
		case "--timeout":
			h.Timeout, err = time.ParseDuration(value)
		case "--start-period":
			h.StartPeriod, err = time.ParseDuration(value)
		case "--retries":
			_, err = fmt.Sscan(value, &h.Retries)
		default:
			err = errors.New("unsupported flag " + name)
		}
		if err != nil {
			return err
		}
	}
	c.Healthcheck = h
	return nil
}
