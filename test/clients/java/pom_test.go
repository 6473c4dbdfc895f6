//go:build linux && clients

package java

import (
	"encoding/xml"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// TestPOMsHaveMavenCentralMetadata checks the elements without which Maven Central rejects a
// release. The modules inherit all of them except the name and the description.
func TestPOMsHaveMavenCentralMetadata(t *testing.T) {
	type pom struct {
		Name          string   `xml:"name"`
		Description   string   `xml:"description"`
		URL           string   `xml:"url"`
		License       string   `xml:"licenses>license>name"`
		Developer     string   `xml:"developers>developer>name"`
		SCMConnection string   `xml:"scm>connection"`
		SCMURL        string   `xml:"scm>url"`
		Modules       []string `xml:"modules>module"`
		ExtraModules  []string `xml:"profiles>profile>modules>module"`
	}
	read := func(module string) (p pom) {
		data, err := os.ReadFile(filepath.Join(root, "clients", "java", module, "pom.xml"))
		if err == nil {
			err = xml.Unmarshal(data, &p)
		}
		if err != nil {
			t.Fatal(err)
		}
		return p
	}
	parent := read(".")
	required := map[string]string{
		"url": parent.URL, "license": parent.License, "developer": parent.Developer,
		"scm connection": parent.SCMConnection, "scm url": parent.SCMURL,
	}
	for _, module := range slices.Concat(parent.Modules, parent.ExtraModules, []string{"."}) {
		p := read(module)
		required["name of "+module], required["description of "+module] = p.Name, p.Description
	}
	for element, value := range required {
		if value == "" {
			t.Errorf("missing from the POM: %s", element)
		}
	}
}
