// Package container builds the Dockerfile's image and tests it: the README's commands, a volume
// that outlives its container, the warning about one that does not, shutdown by signal, the health
// check with and without TLS, the trust in public CAs, the time zones, and another user ID.
//
// The tests need root, podman, runc, slirp4netns and a static busybox, but no Docker engine or
// registry. The builder image is assembled from this machine's Go and Python.
package container
