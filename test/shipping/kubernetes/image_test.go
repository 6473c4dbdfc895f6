//go:build linux && kubernetes

package kubernetes

import (
	"archive/tar"
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
)

// imageUser is the user and group ID in the Dockerfile.
const imageUser = 65532

// imageConfig is the part of an image's configuration that Kubernetes uses.
type imageConfig struct {
	User                 string
	Env, Entrypoint, Cmd []string
	Volumes              map[string]struct{}
}

// entry is a regular file in an archive, or a symbolic link if link is set. If its name ends in a
// slash, it is a directory of the image's user.
type entry struct {
	name, link string
	data       []byte
}

// loadServerImage loads an image of the binary, with the settings of the Dockerfile in the
// directory source.
func loadServerImage(tag, source, binary string) error {
	config, err := readDockerfile(filepath.Join(source, "Dockerfile"))
	if err != nil {
		return err
	}
	data, err := os.ReadFile(binary)
	if err != nil {
		return err
	}
	return loadImage(tag, config, entry{name: "bin/doubledutch", data: data}, entry{name: "data/"})
}

// loadAppImage loads an application's image, which has the CLI and the programs in ./app.
func loadAppImage(cli, app string) error {
	cliData, err := os.ReadFile(cli)
	if err != nil {
		return err
	}
	appData, err := os.ReadFile(app)
	if err != nil {
		return err
	}
	return loadImage(appImage, imageConfig{User: "65532:65532"},
		entry{name: "bin/doubledutch", data: cliData}, entry{name: "app/load", data: appData},
		entry{name: "app/report", link: "load"}, entry{name: "app/freeze", link: "load"})
}

// readDockerfile returns the settings of the last stage.
func readDockerfile(path string) (config imageConfig, err error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return config, err
	}
	_, stage, _ := strings.Cut(string(text), "FROM scratch")
	for line := range strings.Lines(strings.ReplaceAll(stage, "\\\n", " ")) {
		switch instruction, value, _ := strings.Cut(strings.TrimSpace(line), " "); instruction {
		case "USER":
			config.User = value
		case "ENV":
			config.Env = append(config.Env, strings.Fields(value)...)
		case "VOLUME":
			config.Volumes = map[string]struct{}{value: {}}
		case "ENTRYPOINT":
			err = json.Unmarshal([]byte(value), &config.Entrypoint)
		case "CMD":
			err = json.Unmarshal([]byte(value), &config.Cmd)
		}
		if err != nil {
			return config, fmt.Errorf("%s: %w", path, err)
		}
	}
	return config, nil
}

// loadImage writes an image with one layer in the format of "docker save", and loads it into the
// cluster.
func loadImage(tag string, config imageConfig, files ...entry) error {
	layer := archive(files...)
	// cannot fail: the values are strings
	meta, _ := json.Marshal(map[string]any{
		"os": "linux", "architecture": runtime.GOARCH, "config": config,
		"rootfs": map[string]any{"type": "layers", "diff_ids": []string{fmt.Sprintf("sha256:%x", sha256.Sum256(layer))}},
	})
	manifest := fmt.Appendf(nil, `[{"Config": "config.json", "RepoTags": [%q], "Layers": ["layer.tar"]}]`, tag)
	image := archive(entry{name: "layer.tar", data: layer}, entry{name: "config.json", data: meta}, entry{name: "manifest.json", data: manifest})
	path := filepath.Join(work, fmt.Sprintf("%x.tar", sha256.Sum256(meta)))
	if err := os.WriteFile(path, image, 0o600); err != nil {
		return err
	}
	_, err := run(".", nil, append(strings.Fields(os.Getenv("KUBERNETES_TEST_LOAD_IMAGE")), path)...)
	return err
}

func archive(files ...entry) []byte {
	var out bytes.Buffer
	w := tar.NewWriter(&out) // cannot fail: it writes to memory
	for _, f := range files {
		header := &tar.Header{Name: f.name, Mode: 0o755, Size: int64(len(f.data)), Linkname: f.link}
		if f.link != "" {
			header.Typeflag = tar.TypeSymlink
		}
		if strings.HasSuffix(f.name, "/") {
			header = &tar.Header{Name: f.name, Typeflag: tar.TypeDir, Mode: 0o700, Uid: imageUser, Gid: imageUser}
		}
		_ = w.WriteHeader(header)
		_, _ = w.Write(f.data)
	}
	_ = w.Close()
	return out.Bytes()
}
