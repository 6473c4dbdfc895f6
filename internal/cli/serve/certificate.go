package serve

import (
	"crypto/x509"
	"strings"

	"github.com/doubledutch-lock/doubledutch/client/values"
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

// readCertificate returns the first certificate in a PEM file.
func readCertificate(file string) (*x509.Certificate, error) {
	certificates, err := values.ReadCertificates(file)
	if err != nil {
		return nil, err
	}
	return certificates[0], nil
}
