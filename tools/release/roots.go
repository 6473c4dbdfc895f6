package main

import (
	"encoding/pem"
	"os"
	"path/filepath"

	"golang.org/x/crypto/x509roots/fallback/bundle"
)

const caBundleHeader = `# The root certificates of Mozilla's NSS, from golang.org/x/crypto/x509roots.
# Subject to the Mozilla Public License 2.0: https://mozilla.org/MPL/2.0/
`

// writeCABundle returns the image's file of public CAs. They come from a pinned module, because the
// CAs of the build machine would make the image irreproducible, and may include private ones.
func (r *release) writeCABundle() (file, error) {
	text := []byte(caBundleHeader)
	for root := range bundle.Roots() {
		if root.Constraint == nil { // PEM cannot say that a CA is distrusted after some date
			text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate})...)
		}
	}
	f := file{name: caBundle, path: filepath.Join(r.work, "ca-certificates.crt"), mode: 0o644}
	return f, os.WriteFile(f.path, text, f.mode)
}
