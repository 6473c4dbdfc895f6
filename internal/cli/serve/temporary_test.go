package serve

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

func describeMount(fileSystem, root string) string {
	return mount{fileSystem: fileSystem, root: root, point: "/"}.describeTemporary()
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

func TestOverlayIsTemporaryOnlyAsTheRoot(t *testing.T) {
	volume := mount{fileSystem: "overlay", root: "/", point: "/data"}
	if got := volume.describeTemporary(); got != "" {
		t.Errorf("got %q", got)
	}
}

func TestFindMountFollowsSymbolicLinks(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux has /proc/self/mountinfo")
	}
	link := filepath.Join(t.TempDir(), "data")
	if err := os.Symlink("/proc", link); err != nil {
		t.Fatal(err)
	}

	if got := findMount(link); got.fileSystem != "proc" || got.point != "/proc" {
		t.Errorf("got %+v, want the mount of /proc", got)
	}
}
