package main

import (
	"crypto/sha256"
	"debug/buildinfo"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"io"
	"net/url"
	"runtime/debug"
	"strings"

	cdx "github.com/CycloneDX/cyclonedx-go"
)

// sbomSpecVersion is fixed, so that an upgrade of the library does not change the format that users'
// scanners must read.
const sbomSpecVersion = cdx.SpecVersion1_6

// writeSBOM writes the binary's software bill of materials in CycloneDX format.
func (r *release) writeSBOM(binary string) error {
	info, err := buildinfo.ReadFile(binary)
	if err != nil {
		return err
	}
	bom, err := newSBOM(info, "v"+r.version)
	if err != nil {
		return fmt.Errorf("the SBOM: %w", err)
	}
	return r.write("doubledutch_"+r.version+"_sbom.cdx.json", func(w io.Writer) error {
		return cdx.NewBOMEncoder(w, cdx.BOMFileFormatJSON).SetPretty(true).EncodeVersion(bom, sbomSpecVersion)
	})
}

// newSBOM lists the standard library and the modules that are linked into a binary of the given
// version. The result has no serial number and no timestamp, so it is reproducible.
func newSBOM(info *buildinfo.BuildInfo, version string) (*cdx.BOM, error) {
	// Vulnerability databases know the standard library as the module "stdlib".
	libraries := []cdx.Component{goComponent(cdx.ComponentTypeLibrary, "stdlib", strings.TrimPrefix(info.GoVersion, "go"))}
	for _, module := range info.Deps {
		library, err := moduleComponent(module, info.Main.Path, version)
		if err != nil {
			return nil, fmt.Errorf("module %s: %w", module.Path, err)
		}
		libraries = append(libraries, library)
	}

	// A binary does not record which module requires which, so the application depends on them all.
	var refs []string
	for _, library := range libraries {
		refs = append(refs, library.BOMRef)
	}
	application := goComponent(cdx.ComponentTypeApplication, info.Main.Path, version)
	bom := cdx.NewBOM()
	bom.Metadata = &cdx.Metadata{Component: &application}
	bom.Components = &libraries
	bom.Dependencies = &[]cdx.Dependency{{Ref: application.BOMRef, Dependencies: &refs}}
	return bom, nil
}

// moduleComponent describes the code that was linked for a module. If the module is replaced, it
// describes the replacement.
func moduleComponent(module *debug.Module, mainPath, releaseVersion string) (cdx.Component, error) {
	linked := module
	if module.Replace != nil {
		linked = module.Replace
	}
	if isDirectory := linked.Version == "(devel)"; isDirectory {
		if !strings.HasPrefix(module.Path, mainPath+"/") {
			return cdx.Component{}, fmt.Errorf("its replacement, the directory %s, has no version; replace it with a published module", linked.Path)
		}
		// tools/tag gives all modules of this repository the same version. Go does not hash a directory.
		return goComponent(cdx.ComponentTypeLibrary, module.Path, releaseVersion), nil
	}
	hash, err := moduleHash(linked.Sum)
	if err != nil {
		return cdx.Component{}, err
	}
	component := goComponent(cdx.ComponentTypeLibrary, linked.Path, linked.Version)
	component.Hashes = &[]cdx.Hash{hash}
	return component, nil
}

// moduleHash converts a checksum of go.sum from base64 to the hexadecimal that CycloneDX requires.
//
// An h1 checksum is the SHA-256 of a listing of the module's files and their hashes, so it does not
// match the SHA-256 of the module's zip file. CycloneDX has no algorithm name for that, and its own
// generator for Go, cyclonedx-gomod, also reports the checksum as SHA-256.
func moduleHash(sum string) (cdx.Hash, error) {
	encoded, isH1 := strings.CutPrefix(sum, "h1:")
	digest, err := base64.StdEncoding.DecodeString(encoded)
	if !isH1 || err != nil || len(digest) != sha256.Size {
		return cdx.Hash{}, fmt.Errorf("the binary records the checksum %q, which is not a valid h1 checksum", sum)
	}
	return cdx.Hash{Algorithm: cdx.HashAlgoSHA256, Value: hex.EncodeToString(digest)}, nil
}

// goComponent returns a component that is identified by its package URL.
func goComponent(kind cdx.ComponentType, path, version string) cdx.Component {
	purl := "pkg:golang/" + path + "@" + url.QueryEscape(version) // for the plus sign in "+incompatible"
	return cdx.Component{BOMRef: purl, Type: kind, Name: path, Version: version, PackageURL: purl}
}
