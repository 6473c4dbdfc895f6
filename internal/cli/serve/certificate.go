package serve

import (
	"crypto/x509"
	"strings"

	"github.com/doubledutch-lock/doubledutch/client/values"
)

// certificateName is a name by which the certificate in file can be checked: host itself if it is one, else its first.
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

// certificateHosts are the host names that the certificate in file is for, with www for a star. They need no --allowed-host: under any
// other name, the certificate already keeps pages of other sites out.
func certificateHosts(file string) []string {
	leaf, err := readCertificate(file)
	if err != nil {
		return nil // there is none, or the server itself will report the error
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
