// Command release builds all release artifacts: archives for each platform, Debian and RPM
// packages, a Homebrew formula, the container image, the Helm chart, the Kubernetes manifests, the
// source archive, the client packages, a software bill of materials (SBOM) and checksums.
//
// The build is reproducible: the same sources, flags and tools yield the same bytes.
package main

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"time"
)

func main() {
	log.SetFlags(0)
	r := &release{}
	flag.StringVar(&r.version, "version", "", "version, such as 1.2.3")
	flag.StringVar(&r.imageName, "image", "doubledutch", "name under which the image will be published, without a tag; the chart and the manifests use it")
	flag.StringVar(&r.root, "root", "../..", "repository root")
	flag.StringVar(&r.out, "out", "dist", "output directory, relative to -root; it is emptied first")
	platforms := flag.String("platforms", "linux/amd64 linux/arm64 darwin/amd64 darwin/arm64 windows/amd64 windows/arm64", "platforms to build for")
	server := flag.Bool("server", false, "build only the server: omit the source archive, the chart, the manifests and the client packages")
	flag.Parse()
	if err := r.make(strings.Fields(*platforms), !*server); err != nil {
		log.Fatal("release: ", err)
	}
}

type release struct {
	version, root, out string
	imageName          string    // without a tag
	date               time.Time // modification time of all files
	work               string    // temporary directory
	sums               map[string]string
}

func (r *release) make(platforms []string, all bool) (err error) {
	r.version = strings.TrimPrefix(r.version, "v")
	if r.version == "" {
		return errors.New("no version: make release VERSION=1.2.3")
	}
	if err := checkImageName(r.imageName); err != nil {
		return err
	}
	if r.root, err = filepath.Abs(r.root); err != nil {
		return err
	}
	if !filepath.IsAbs(r.out) {
		r.out = filepath.Join(r.root, r.out)
	}
	if err := r.readDate(); err != nil {
		return err
	}
	if r.work, err = os.MkdirTemp("", "doubledutch-release-"); err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(r.work) }()
	if err := errors.Join(os.RemoveAll(r.out), os.MkdirAll(r.out, 0o755)); err != nil {
		return err
	}
	own, err := r.build(runtime.GOOS, runtime.GOARCH)
	if err != nil {
		return err
	}
	if err := errors.Join(r.writeManPages(own), r.writeSBOM(own), r.command(nil, "sh", "tools/licenses.sh", filepath.Join(r.work, "licenses")).Run()); err != nil {
		return err
	}
	imageBinaries := map[string]string{} // by architecture
	for _, platform := range platforms {
		system, arch, _ := strings.Cut(platform, "/")
		binary, err := r.build(system, arch)
		if err == nil {
			err = r.platform(system, arch, binary)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", platform, err)
		}
		if system == "linux" {
			imageBinaries[arch] = binary
		}
	}
	if len(imageBinaries) > 0 {
		if err := r.image(imageBinaries); err != nil {
			return fmt.Errorf("the image: %w", err)
		}
	}
	if all {
		sources, err := r.sources()
		if err != nil {
			return err
		}
		if err := errors.Join(r.chart(sources), r.manifests(sources), r.clients(sources)); err != nil {
			return err
		}
	}
	return r.writeSums()
}

// readDate sets the release's date from SOURCE_DATE_EPOCH, or else from the last commit.
func (r *release) readDate() error {
	text := os.Getenv("SOURCE_DATE_EPOCH")
	if text == "" {
		out, err := r.command(nil, "git", "log", "-1", "--format=%ct").Output()
		if err != nil {
			return fmt.Errorf("finding the date of the commit (or set SOURCE_DATE_EPOCH): %w", err)
		}
		text = strings.TrimSpace(string(out))
	}
	seconds, err := strconv.ParseInt(text, 10, 64)
	r.date = time.Unix(seconds, 0).UTC()
	return err
}

// goFlags replaces the caller's GOFLAGS. The compiler's flags are those of the Makefile and the
// Dockerfile, so that all three share the build cache.
const goFlags = "-buildvcs=false -trimpath -gcflags=all=-dwarf=false"

// command prepares a command that runs in the repository root.
func (r *release) command(env []string, name string, args ...string) *exec.Cmd {
	cmd := exec.Command(name, args...)
	cmd.Dir = r.root
	cmd.Env = append(append(os.Environ(), "CGO_ENABLED=0", "GOFLAGS="+goFlags, "GOWORK=off"), env...)
	cmd.Stderr = os.Stderr
	return cmd
}

// build builds the binary for a platform and returns its path.
func (r *release) build(system, arch string) (string, error) {
	file := filepath.Join(r.work, system+"-"+arch, "doubledutch")
	if system == "windows" {
		file += ".exe"
	}
	if _, err := os.Stat(file); err == nil { // already built to generate the manual pages
		return file, nil
	}
	return file, r.command([]string{"GOOS=" + system, "GOARCH=" + arch}, "go", "build",
		"-ldflags", "-s -w -buildid= -X main.buildVersion="+r.version, "-o", file, "./cmd/doubledutch").Run()
}

// writeManPages runs the binary to generate its manual pages and shell completions.
func (r *release) writeManPages(binary string) error {
	if err := r.command(nil, binary, "man", filepath.Join(r.work, "man")).Run(); err != nil {
		return err
	}
	completions := filepath.Join(r.work, "completions")
	if err := os.MkdirAll(completions, 0o755); err != nil {
		return err
	}
	for _, shell := range []string{"bash", "fish"} {
		script, err := r.command(nil, binary, "completion", shell).Output()
		if err != nil {
			return err
		}
		// The script names the binary by its absolute path, which differs once it is installed.
		script = bytes.ReplaceAll(script, []byte(binary), []byte("doubledutch"))
		if err := os.WriteFile(filepath.Join(completions, "doubledutch."+shell), script, 0o644); err != nil {
			return err
		}
	}
	script, err := os.ReadFile(filepath.Join(r.root, "deploy/package/_doubledutch"))
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(completions, "_doubledutch"), script, 0o644)
}

// platform writes the archive for a platform and, for Linux, the packages.
func (r *release) platform(system, arch, binary string) error {
	name := fmt.Sprintf("doubledutch_%s_%s_%s", r.version, system, arch)
	files := []file{{name: filepath.Base(binary), path: binary, mode: 0o755}}
	for _, doc := range []string{"README.md", "LICENSE"} {
		files = append(files, file{name: doc, path: filepath.Join(r.root, doc), mode: 0o644})
	}
	if system == "linux" {
		for _, unit := range []string{"doubledutch.service", "doubledutch-cluster.conf"} {
			files = append(files, file{name: unit, path: filepath.Join(r.root, "deploy", unit), mode: 0o644})
		}
	}
	for _, dir := range []string{"man", "completions", "licenses"} {
		more, err := filesBelow(filepath.Join(r.work, dir), dir)
		if err != nil {
			return err
		}
		files = append(files, more...)
	}
	if system == "windows" {
		return r.write(name+".zip", func(w io.Writer) error { return writeZip(w, within(name, files), r.date) })
	}
	err := r.write(name+".tar.gz", func(w io.Writer) error {
		return writeGzip(w, func(w io.Writer) error { return writeTar(w, within(name, files), r.date) })
	})
	if err != nil || system != "linux" {
		return err
	}
	return r.packages(arch, files)
}
