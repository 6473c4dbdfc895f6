package values

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"time"
)

// NewKeyPairReloader returns a [Reloader] of a certificate and its private key, which applies
// [CheckReplacement].
func NewKeyPairReloader(certPath, keyPath string, report func(error)) (*Reloader[*tls.Certificate], error) {
	reloader, err := NewReloader(func() (*tls.Certificate, error) {
		pair, err := ReadKeyPair(certPath, keyPath)
		return &pair, err
	}, report, certPath, keyPath)
	if err != nil {
		return nil, err
	}

	reloader.AcceptIf(CheckReplacement)
	return reloader, nil
}

// CAs are the CA certificates of one file. They must not be modified.
type CAs struct {
	Certificates []*x509.Certificate
	Pool         *x509.CertPool // of Certificates
}

// NewCAReloader returns a [Reloader] of the CA certificates in a file.
func NewCAReloader(path string, report func(error)) (*Reloader[CAs], error) {
	return NewReloader(func() (CAs, error) { return readCAs(path) }, report, path)
}

func readCAs(path string) (CAs, error) {
	certificates, err := ReadCertificates(path)
	if err != nil {
		return CAs{}, err
	}

	cas := CAs{Certificates: certificates, Pool: x509.NewCertPool()}
	for _, certificate := range certificates {
		cas.Pool.AddCert(certificate)
	}
	return cas, nil
}

// CheckReplacement returns an error if current is valid now and next is not, because it has expired
// or is not valid yet. Pass it to [Reloader.AcceptIf]. Both must come from [ReadKeyPair].
func CheckReplacement(current, next *tls.Certificate) error {
	now := time.Now()
	if checkValidity(current.Leaf, now) != nil {
		return nil
	}
	return checkValidity(next.Leaf, now)
}

func checkValidity(certificate *x509.Certificate, now time.Time) error {
	switch {
	case now.After(certificate.NotAfter):
		return fmt.Errorf("the new certificate expired at %s", certificate.NotAfter.UTC().Format(time.RFC3339))
	case now.Before(certificate.NotBefore):
		return fmt.Errorf("the new certificate is not valid before %s",
			certificate.NotBefore.UTC().Format(time.RFC3339))
	}
	return nil
}
