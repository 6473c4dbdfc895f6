//go:build linux && clients

package recipes

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"testing"
	"time"
)

// writeCertificates writes a root CA, and the certificate that the proxy and the nodes share. As in
// many companies, two intermediate CAs are between them.
func (s *site) writeCertificates(t *testing.T) {
	t.Helper()
	check := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	var issuer *x509.Certificate
	var issuerKey *ecdsa.PrivateKey
	var chain string
	for i, name := range []string{"root", "policy CA", "issuing CA", host} {
		key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		check(err)
		cert := &x509.Certificate{
			SerialNumber: big.NewInt(int64(i + 1)), Subject: pkix.Name{CommonName: name},
			NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().AddDate(1, 0, 0),
			BasicConstraintsValid: true, IsCA: true, KeyUsage: x509.KeyUsageCertSign,
		}
		if name == host {
			cert.IsCA, cert.KeyUsage, cert.DNSNames = false, x509.KeyUsageDigitalSignature, []string{host}
		}
		if i == 0 {
			issuer, issuerKey = cert, key
		}
		der, err := x509.CreateCertificate(rand.Reader, cert, issuer, key.Public(), issuerKey)
		check(err)
		if text := encodePEM("CERTIFICATE", der); i == 0 {
			writeFile(t, s.path("ca.pem"), text)
		} else {
			chain = text + chain
		}
		issuer, issuerKey = cert, key
	}
	der, err := x509.MarshalPKCS8PrivateKey(issuerKey)
	check(err)
	writeFile(t, s.path("proxy.pem"), chain)
	writeFile(t, s.path("proxy.pem.key"), encodePEM("PRIVATE KEY", der))
}

func encodePEM(kind string, der []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
}
