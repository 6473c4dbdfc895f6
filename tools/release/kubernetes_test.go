package main

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestChartAndManifestsNameThePublishedImage(t *testing.T) {
	r := &release{version: "1.2.3-rc.1", imageName: "registry.example:5000/locks/doubledutch", out: t.TempDir()}
	sources := t.TempDir()
	must(t, exec.Command("cp", "-R", "../../deploy", sources).Run())
	must(t, checkImageName(r.imageName))
	must(t, r.chart(sources))
	must(t, r.manifests(sources))

	for _, c := range []struct{ archive, file, want string }{
		{
			"doubledutch-1.2.3-rc.1.tgz", "doubledutch/values.yaml",
			"\nimage: \"registry.example:5000/locks/doubledutch:1.2.3-rc.1\"\n",
		},
		{
			"doubledutch_1.2.3-rc.1_kubernetes.tar.gz", "doubledutch_1.2.3-rc.1_kubernetes/kustomization.yaml",
			"\nimages:\n  - name: doubledutch\n    newName: \"registry.example:5000/locks/doubledutch\"\n    newTag: \"1.2.3-rc.1\"\n",
		},
	} {
		text, err := exec.Command("tar", "-xzOf", filepath.Join(r.out, c.archive), c.file).Output()
		must(t, err)
		if !strings.Contains(string(text), c.want) {
			t.Errorf("%s lacks %q:\n%s", c.file, c.want, text)
		}
	}
}

// The workflow passes an empty name if the repository has no variable IMAGE.
func TestInvalidImageNameFailsBeforeTheBuild(t *testing.T) {
	for _, image := range []string{"", "doubledutch:1.2.3", "registry.example/DoubleDutch", "https://registry.example/doubledutch"} {
		r := &release{version: "1.2.3", imageName: image, root: t.TempDir(), out: t.TempDir()}
		if err := r.make(nil, true); err == nil || !strings.Contains(err.Error(), "IMAGE is") {
			t.Errorf("%q: got the error %v, want one about IMAGE", image, err)
		}
	}
}
