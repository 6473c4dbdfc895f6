package values

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"time"
)

// CheckReplacement returns an error if current is valid now and next is not, because it has expired
// or is not valid yet. Pass it to [Reloader.AcceptIf]. Both must come from [ReadKeyPair].
func CheckReplacement(current, next *tls.Certificate) error {
	now := time.Now()
	if checkValidity(current.Leaf, now) != nil {
		return nil
	}
	return checkValidity(next.Leaf, now)
}

func checkValidity(c *x509.Certificate, now time.Time) error {
	switch {
	case now.After(c.NotAfter):
		return fmt.Errorf("the new certificate expired at %s", c.NotAfter.UTC().Format(time.RFC3339))
	case now.Before(c.NotBefore):
		return fmt.Errorf("the new certificate is not valid before %s", c.NotBefore.UTC().Format(time.RFC3339))
	}
	return nil
}
