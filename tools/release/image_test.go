package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/validate"
)

func TestImageIsValidAsOCILayoutAndDockerArchive(t *testing.T) {
	r := &release{version: "1.2.3", root: "../..", out: t.TempDir(), work: t.TempDir(), date: time.Unix(1700000000, 0)}
	must(t, os.Mkdir(filepath.Join(r.work, "licenses"), 0o700))
	binaries := map[string]string{}
	for _, arch := range []string{"amd64", "arm64"} {
		binaries[arch] = filepath.Join(r.work, arch)
		must(t, os.WriteFile(binaries[arch], []byte(arch), 0o600))
	}
	must(t, r.image(binaries))
	archive := filepath.Join(r.out, "doubledutch_1.2.3_image.tar")

	unpacked := t.TempDir()
	must(t, exec.Command("tar", "-xf", archive, "-C", unpacked).Run())
	index, err := layout.ImageIndexFromPath(unpacked)
	must(t, err)
	must(t, validate.Index(index))

	for reference, arch := range map[string]string{"doubledutch:1.2.3": "amd64", "doubledutch:1.2.3-arm64": "arm64"} {
		tag, err := name.NewTag(reference)
		must(t, err)
		img, err := tarball.ImageFromPath(archive, &tag)
		must(t, err)
		must(t, validate.Image(img))
		config, err := img.ConfigFile()
		must(t, err)
		if config.Architecture != arch {
			t.Errorf("%s is for %s, want %s", reference, config.Architecture, arch)
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
