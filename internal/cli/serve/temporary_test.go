package serve

import (
	"strings"
	"testing"
)

// describeMount looks up a mount among others, as the server does.
func describeMount(fileSystem, root string) string {
	mountinfo := "4 1 0:30 / / rw - overlay overlay rw\n" +
		"421 42 0:31 / /dev/shm rw shared:2 - tmpfs shm rw\n" +
		"42 4 8:1 " + root + ` /my\040data rw,relatime shared:1 master:7 - ` + fileSystem + " /dev/sda1 rw\n"
	return findMount(mountinfo, "42").describeTemporary()
}

var hexID = strings.Repeat("0123456789abcdef", 4)

func TestTemporaryMountsAreDescribed(t *testing.T) {
	for _, test := range []struct{ fileSystem, root, want string }{
		{"tmpfs", "/", "in memory (tmpfs)"},
		{"ramfs", "/", "in memory (ramfs)"},
		{"overlay", "/", "overlay"},
		{"fuse.fuse-overlayfs", "/", "overlay"},
		{"ext4", "/var/lib/docker/volumes/" + hexID + "/_data", "anonymous volume"},
		{"xfs", "/volumes/" + hexID + "/_data", "anonymous volume"},
		{"ext4", "/var/lib/kubelet/pods/p/volumes/kubernetes.io~empty-dir/data", "emptyDir"},
		{"ext4", "/var/lib/kubelet/pods/p/volumes/kubernetes.io~empty-dir/data/subpath", "emptyDir"},
		{"ext4", "/var/lib/containerd/io.containerd.grpc.v1.cri/containers/" + hexID + "/volumes/" + hexID, "image's own volume"},
	} {
		if got := describeMount(test.fileSystem, test.root); !strings.Contains(got, test.want) {
			t.Errorf("%s of %s: got %q, want %q", test.root, test.fileSystem, got, test.want)
		}
	}
}

func TestOtherMountsAreNotReported(t *testing.T) {
	for name, test := range map[string]struct{ fileSystem, root string }{
		"a disk":                      {"ext4", "/"},
		"an unknown file system":      {"virtiofs", "/"},
		"a directory named tmpfs":     {"ext4", "/tmpfs"},
		"a named volume":              {"ext4", "/var/lib/docker/volumes/doubledutch/_data"},
		"a persistent volume":         {"ext4", "/var/lib/kubelet/pods/p/volumes/kubernetes.io~csi/pvc-1/mount"},
		"a persistent volume of kind": {"ext4", "/var/lib/docker/volumes/" + hexID + "/_data/local-path-provisioner/pvc-1"},
	} {
		if got := describeMount(test.fileSystem, test.root); got != "" {
			t.Errorf("%s: got %q", name, got)
		}
	}
}

func TestIncompleteMountinfoHasNoMount(t *testing.T) {
	for _, mountinfo := range []string{"", "\n", "42", "42 - tmpfs", "42 4 0:31 / /data rw -", "43 42 0:31 / /data rw - tmpfs shm rw"} {
		if got := findMount(mountinfo, "42"); got != (mount{}) {
			t.Errorf("%q: got %+v", mountinfo, got)
		}
	}
}
