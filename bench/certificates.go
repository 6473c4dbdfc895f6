package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"path/filepath"

	"github.com/doubledutch-lock/doubledutch/client/values"
)

// certificates is a directory with a CA, and a certificate for each node that is valid for its
// client port and its peer port. All systems that use TLS get the same kind of certificate.
type certificates string

// makeCertificates creates the certificates, and makes the clients of s trust them.
func makeCertificates(ctx context.Context, h *host, s *service, nodes int) (certificates, error) {
	c := certificates(filepath.Join(h.dir, "certs"))
	args := []string{h.doubledutch(), "cluster", "certs", string(c), "--host", "127.0.0.1"}
	for i := range nodes {
		args = append(args, nodeName(i))
	}
	if _, err := h.prepare(ctx, "", args...); err != nil {
		return "", err
	}
	roots, err := values.ReadCertPool(c.ca())
	s.caFile, s.tls = c.ca(), &tls.Config{RootCAs: roots}
	return c, err
}

func nodeName(i int) string { return fmt.Sprint("n", i) }

func (c certificates) ca() string        { return filepath.Join(string(c), "ca.pem") }
func (c certificates) cert(i int) string { return filepath.Join(string(c), nodeName(i)+".pem") }
func (c certificates) key(i int) string  { return filepath.Join(string(c), nodeName(i)+"-key.pem") }
