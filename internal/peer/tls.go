package peer

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// RolePrefix is the prefix of the URI subject alternative name that marks a node certificate.
// "doubledutch:node:NAME" is valid for the named node, and "doubledutch:node" for any node. A
// certificate without such a URI, such as a client certificate, is rejected even if the cluster's
// CA signed it.
const RolePrefix = "doubledutch:node"

const roleHelp = "it needs the URI " + RolePrefix + ":NAME as a subject alternative name"

// wrongNodeHelp says whose certificate a node has been given.
func wrongNodeHelp(cert *x509.Certificate) string {
	names := roleNames(cert)
	if len(names) == 0 {
		return roleHelp
	}
	return fmt.Sprintf("it belongs to node %.200s; give each node its own certificate, or correct --name",
		strings.Join(names, ", "))
}

// anyName stands for a role that is valid for every node name.
const anyName = ""

// roleNames returns the node names that the certificate is valid for.
func roleNames(cert *x509.Certificate) []string {
	var names []string
	for _, uri := range cert.URIs {
		switch name, found := strings.CutPrefix(uri.String(), RolePrefix+":"); {
		case found && name != "":
			names = append(names, name)
		case uri.String() == RolePrefix:
			names = append(names, anyName)
		}
	}
	return names
}

// allowsName reports whether one of the roles is valid for the node name.
func allowsName(roles []string, name string) bool {
	return slices.Contains(roles, name) || slices.Contains(roles, anyName)
}

// config returns the TLS configuration for either side, given the key usage that the remote
// certificate needs.
//
// The remote node is authenticated by CA and role, and later in our handshake by node name. Its
// host name is not checked: nodes move between addresses, and a host name proves less than the
// role, because web servers signed by the same CA also have one. Go's built-in verification is
// therefore replaced by verify. Session tickets are disabled, so every connection is fully
// verified.
func (c *credentials) config(usage x509.ExtKeyUsage) *tls.Config {
	return &tls.Config{
		MinVersion:             tls.VersionTLS13,
		InsecureSkipVerify:     true, // verify checks the certificate instead
		ClientAuth:             tls.RequireAnyClientCert,
		SessionTicketsDisabled: true,
		NextProtos:             []string{"doubledutch-peer"},
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
			return c.pair.Current(), nil
		},
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return c.pair.Current(), nil
		},
		VerifyConnection: func(state tls.ConnectionState) error { return c.verify(state, usage) },
	}
}

func (c *credentials) acceptorConfig() *tls.Config { return c.config(x509.ExtKeyUsageClientAuth) }
func (c *credentials) dialerConfig() *tls.Config   { return c.config(x509.ExtKeyUsageServerAuth) }

func (c *credentials) verify(state tls.ConnectionState, usage x509.ExtKeyUsage) error {
	if len(state.PeerCertificates) == 0 {
		return errors.New("no certificate was presented")
	}

	roots := c.roots.Current().Pool
	intermediates := x509.NewCertPool()
	for _, cert := range state.PeerCertificates[1:] {
		intermediates.AddCert(cert)
	}

	leaf := state.PeerCertificates[0]
	_, err := leaf.Verify(x509.VerifyOptions{
		Roots:         roots,
		Intermediates: intermediates,
		KeyUsages:     []x509.ExtKeyUsage{usage},
	})
	if err != nil {
		return err
	}

	if len(roleNames(leaf)) == 0 {
		return fmt.Errorf("the certificate of %q has no node role: %s", leaf.Subject.CommonName, roleHelp)
	}
	return nil
}
