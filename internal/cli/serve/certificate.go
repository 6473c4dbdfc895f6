package serve

import (
	"crypto/tls"
	"crypto/x509"
	"strings"

	"github.com/doubledutch-lock/doubledutch/client/values"
	"github.com/doubledutch-lock/doubledutch/internal/node"
)

// certificateName returns a name for which the certificate in file is valid, preferably host or
// localhost.
func certificateName(file, host string) string {
	leaf, err := readCertificate(file)
	switch {
	case err != nil, leaf.VerifyHostname(host) == nil, len(leaf.DNSNames) == 0:
		return host
	case leaf.VerifyHostname("localhost") == nil:
		return "localhost"
	default:
		return certificateHosts(file)[0]
	}
}

// browserHost is like certificateName, but for a browser, which must resolve the name. It therefore
// invents no name for a wildcard, and returns localhost only if that leads to host. If the
// certificate has no suitable name, it returns host.
func browserHost(file, host string) string {
	leaf, err := readCertificate(file)
	if err != nil || leaf.VerifyHostname(host) == nil {
		return host
	}

	isLocalhost := host == "127.0.0.1" || host == "::1"
	if isLocalhost && leaf.VerifyHostname("localhost") == nil {
		return "localhost"
	}
	for _, name := range leaf.DNSNames {
		if name != "localhost" && !strings.Contains(name, "*") {
			return name
		}
	}
	return host
}

// certificateHosts returns the DNS names of the certificate in file, with "www" for a wildcard.
// They need no --allowed-host, because a browser rejects the certificate under any other name,
// which prevents DNS rebinding.
func certificateHosts(file string) []string {
	leaf, err := readCertificate(file)
	if err != nil {
		return nil // there is no certificate, or the server will report the error
	}
	hosts := make([]string, 0, len(leaf.DNSNames))
	for _, name := range leaf.DNSNames {
		hosts = append(hosts, strings.Replace(name, "*", "www", 1))
	}
	return hosts
}

// peerCertificates returns the server's source of the peer port's certificate and CAs. Until the
// node is open, that is the files, because an expired certificate may be why it does not open.
func (s *Cmd) peerCertificates(nd *node.Node) func() (*tls.Certificate, []*x509.Certificate) {
	if s.ClusterCert == "" {
		return nil
	}
	return func() (*tls.Certificate, []*x509.Certificate) {
		if pair, cas := nd.Certificates(); pair != nil {
			return pair, cas
		}
		// The node reports invalid files when it loads them.
		pair, _ := values.ReadKeyPair(s.ClusterCert, s.ClusterKey)
		cas, _ := values.ReadCertificates(s.ClusterCA)
		return &pair, cas
	}
}

// sharedCertificate returns the source of the peer port's certificate if the client ports use the
// same file, and nil otherwise. Only the peer port knows the CA, so the client ports by themselves
// would accept a renewal that it has rejected.
func (s *Cmd) sharedCertificate(nd *node.Node) func() *tls.Certificate {
	if absolute(s.TLSCert) != absolute(s.ClusterCert) {
		return nil
	}
	return func() *tls.Certificate {
		pair, _ := nd.Certificates()
		return pair
	}
}

// readCertificate returns the first certificate in a PEM file.
func readCertificate(file string) (*x509.Certificate, error) {
	certificates, err := values.ReadCertificates(file)
	if err != nil {
		return nil, err
	}
	return certificates[0], nil
}
