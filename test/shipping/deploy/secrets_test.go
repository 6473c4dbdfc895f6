//go:build linux && release

package deploy

import (
	"os"
	"path/filepath"
	"slices"
)

// apiKeySecret is the name of the Secret with the API key.
const apiKeySecret = "doubledutch-api-key"

// volume is the part of a pod's volume that says which Secrets it shows.
type volume struct {
	Name   string
	Secret struct {
		SecretName string `yaml:"secretName"`
	}
	Projected struct {
		Sources []struct {
			Secret struct {
				Name     string
				Items    []struct{ Key, Path string }
				Optional bool
			}
		}
	}
}

// filesOf returns the contents of a volume by file name. It is empty unless the volume shows one of
// k.secrets.
func (k *kubelet) filesOf(v *volume) map[string]string {
	if whole := k.secrets[v.Secret.SecretName]; whole != nil {
		return whole
	}
	files := map[string]string{}
	for _, source := range v.Projected.Sources {
		for _, item := range source.Secret.Items {
			if text, found := k.secrets[source.Secret.Name][item.Key]; found {
				files[item.Path] = text
			} else if !source.Secret.Optional {
				k.t.Fatalf("the Secret %s has no %s", source.Secret.Name, item.Key)
			}
		}
	}
	return files
}

// mountSecrets creates or updates the volumes of k.secrets. Like Kubernetes, it replaces all files of
// a volume at once. It returns pairs of a path in the container and the path on this machine.
func (k *kubelet) mountSecrets() (paths []string) {
	k.t.Helper()
	must := func(err error) {
		if err != nil {
			k.t.Fatal(err)
		}
	}
	for _, mount := range k.pod.VolumeMounts {
		i := slices.IndexFunc(k.volumes, func(v volume) bool { return v.Name == mount.Name })
		if i < 0 { // the volume claim
			continue
		}
		files := k.filesOf(&k.volumes[i])
		if len(files) == 0 {
			continue
		}
		version, err := os.MkdirTemp(k.dir, "secret")
		must(err)
		for name, text := range files {
			must(os.WriteFile(filepath.Join(version, name), []byte(text), 0o600))
		}
		link := filepath.Join(k.dir, mount.Name)
		must(os.Symlink(version, link+".new"))
		must(os.Rename(link+".new", link))
		paths = append(paths, mount.MountPath+"/", link+"/")
	}
	return paths
}
