package serve

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
)

// This file recognises a data directory that does not outlast its container or a reboot. It reports
// only the mounts that it knows, because a warning about a healthy server teaches people to ignore
// warnings.

// mount is a line of /proc/self/mountinfo.
type mount struct {
	fileSystem string // the type, such as ext4
	root       string // the directory of that file system which is mounted
}

// The roots of the volumes that container engines create and delete by themselves. Two patterns must
// match to the end, because kind and k3d keep persistent volumes inside an anonymous one.
var (
	anonymousVolume = regexp.MustCompile(`/volumes/[0-9a-f]{64}/_data$`)                   // Docker and Podman
	emptyDir        = regexp.MustCompile(`/kubernetes\.io~empty-dir/`)                     // the kubelet
	imageVolume     = regexp.MustCompile(`/containers/[0-9a-f]{64}/volumes/[0-9a-f]{64}$`) // containerd
)

// describeTemporary completes the sentence "The data directory is …" if the mount is temporary.
// Otherwise it returns "".
func (m mount) describeTemporary() string {
	switch {
	case anonymousVolume.MatchString(m.root):
		return "in an anonymous volume, which a new container does not get"
	case emptyDir.MatchString(m.root):
		return "in an emptyDir, which is deleted with its pod"
	case imageVolume.MatchString(m.root):
		return "in the image's own volume, which is deleted with its container"
	case m.fileSystem == "tmpfs", m.fileSystem == "ramfs":
		return "in memory (" + m.fileSystem + "), and is lost at a reboot or with its container"
	case m.fileSystem == "overlay", m.fileSystem == "fuse.fuse-overlayfs":
		return "on an overlay file system, which a new container does not get"
	}
	return ""
}

// temporaryStorage says where the data directory is, if that is known to be temporary. Otherwise it
// returns "", as it does on every system but Linux. The directory must exist.
func (s *Cmd) temporaryStorage() string {
	if s.Volatile {
		return ""
	}

	id := mountID(s.DataDir)
	mountinfo, err := os.ReadFile("/proc/self/mountinfo")
	if id == "" || err != nil {
		return ""
	}
	return findMount(string(mountinfo), id).describeTemporary()
}

// mountID returns the ID of the mount that has the directory, or "" if it is unknown. Unlike a
// comparison of paths, it is right for symbolic links and for mounts that hide each other.
func mountID(path string) string {
	dir, err := os.Open(path)
	if err != nil {
		return ""
	}
	defer func() { _ = dir.Close() }()

	fdinfo, err := os.ReadFile(fmt.Sprintf("/proc/self/fdinfo/%d", dir.Fd()))
	if err != nil {
		return ""
	}
	for line := range strings.Lines(string(fdinfo)) {
		if id, found := strings.CutPrefix(line, "mnt_id:"); found {
			return strings.TrimSpace(id)
		}
	}
	return ""
}

// findMount returns the mount with the ID, or the zero mount. A line of mountinfo has the form
//
//	ID PARENT DEVICE ROOT MOUNT-POINT OPTIONS [TAG...] - TYPE SOURCE OPTIONS
func findMount(mountinfo, id string) mount {
	const rootField = 3

	for line := range strings.Lines(mountinfo) {
		fields := strings.Fields(line)
		separator := slices.Index(fields, "-")

		isComplete := separator > rootField && separator+1 < len(fields)
		if isComplete && fields[0] == id {
			return mount{fileSystem: fields[separator+1], root: fields[rootField]}
		}
	}
	return mount{}
}
