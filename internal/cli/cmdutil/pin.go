package cmdutil

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"

	"github.com/doubledutch-lock/doubledutch/client/values"
)

// pinCertificate makes config accept only a server that presents the first certificate in a file,
// whatever its names and its CA. The file is reloaded when it changes.
func pinCertificate(config *tls.Config, path string) error {
	// An invalid file keeps the previous certificate, as it does in the server.
	pinned, err := values.NewReloader(
		func() ([]*x509.Certificate, error) { return values.ReadCertificates(path) },
		func(error) {},
		path,
	)
	if err != nil {
		return err
	}

	// This turns off only the verification of the chain and the name. The handshake still proves
	// that the server has the certificate's private key.
	config.InsecureSkipVerify = true
	config.VerifyConnection = func(state tls.ConnectionState) error {
		if state.PeerCertificates[0].Equal(pinned.Check()[0]) {
			return nil
		}
		return &tls.CertificateVerificationError{
			UnverifiedCertificates: state.PeerCertificates,
			Err:                    fmt.Errorf("%s %s", notPinned, path),
		}
	}
	return nil
}

// notPinned starts the reason why pinCertificate rejects a server.
const notPinned = "it differs from --tls-server-cert"
