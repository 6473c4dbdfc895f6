package main

import (
	"archive/tar"
	"crypto/x509"
	"encoding/pem"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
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
		checkTrustsPublicCAs(t, img)
	}
}

// checkTrustsPublicCAs looks for the CAs of common OIDC issuers, in a file that every user can read.
func checkTrustsPublicCAs(t *testing.T, img v1.Image) {
	t.Helper()
	content := mutate.Extract(img)
	defer func() { _ = content.Close() }()
	files := tar.NewReader(content)
	for {
		header, err := files.Next()
		must(t, err) // EOF if the file is missing
		if header.Name == "etc/ssl/certs/ca-certificates.crt" && header.Mode&0o004 != 0 {
			break
		}
	}
	text, err := io.ReadAll(files)
	must(t, err)
	trusted := map[string]bool{}
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		ca, err := x509.ParseCertificate(block.Bytes)
		must(t, err)
		trusted[ca.Subject.CommonName] = true
	}
	for _, name := range []string{"ISRG Root X1", "DigiCert Global Root G2", "GTS Root R1", "Amazon Root CA 1"} {
		if !trusted[name] {
			t.Errorf("the image does not trust %s", name)
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
