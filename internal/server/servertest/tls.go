package servertest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/server"
)

// WriteCertificate writes a self-signed certificate for localhost that is valid for an hour, and
// its key.
func WriteCertificate(t *testing.T, certFile, keyFile, name string, modified time.Time) {
	t.Helper()
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}

	template := &x509.Certificate{
		SerialNumber: big.NewInt(1),
		Subject:      pkix.Name{CommonName: name},
		NotBefore:    time.Now().Add(-time.Hour),
		NotAfter:     time.Now().Add(time.Hour),
		DNSNames:     []string{"localhost"},
		IPAddresses:  []net.IP{net.IPv4(127, 0, 0, 1)},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &private.PublicKey, private)
	if err != nil {
		t.Fatal(err)
	}
	keyDER, err := x509.MarshalECPrivateKey(private)
	if err != nil {
		t.Fatal(err)
	}

	WriteFile(t, certFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), modified)
	WriteFile(t, keyFile, pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: keyDER}), modified)
}

func WriteFile(t *testing.T, name string, data []byte, modified time.Time) {
	t.Helper()
	if err := os.WriteFile(name, data, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Chtimes(name, modified, modified); err != nil {
		t.Fatal(err)
	}
}

func StartTLS(t *testing.T, change ...func(*server.Config)) (s *Server, cert, key string) {
	t.Helper()
	dir := t.TempDir()
	cert, key = filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem")
	WriteCertificate(t, cert, key, "first", time.Unix(1000, 0))
	s = Start(t, append(change, func(cfg *server.Config) { cfg.TLSCert, cfg.TLSKey = cert, key })...)
	s.URL = "https://" + s.Addr
	return s, cert, key
}

// DialTLS opens a connection to the HTTP port, and completes a TLS handshake.
func (s *Server) DialTLS(config *tls.Config) (*tls.Conn, error) {
	s.T.Helper()
	if config.ServerName == "" {
		config = config.Clone()
		config.ServerName = "127.0.0.1"
	}
	conn := tls.Client(s.Dial(), config)
	return conn, conn.Handshake()
}

// UseTLS makes the client use TLS without verifying the server, over HTTP/2 if h2 is set.
func (s *Server) UseTLS(h2 bool) {
	var protocols http.Protocols
	protocols.SetHTTP1(!h2)
	protocols.SetHTTP2(h2)
	s.Transport = &http.Transport{
		Protocols:       &protocols,
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
		DialContext:     s.DialContext,
	}
}
