package fence

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The other clients use the statements in test/cases/fencing.json. Ours must be identical, so that
// writers in different languages fence each other.
func TestSharedStatements(t *testing.T) {
	data, err := os.ReadFile(filepath.Join("..", "..", "test", "cases", "fencing.json"))
	if os.IsNotExist(err) {
		t.Skip("this test needs the complete DoubleDutch repository")
	}
	if err != nil {
		t.Fatal(err)
	}
	var file struct {
		Dialects map[string]struct{ Schema, Raise, Read string }
	}
	if err := json.Unmarshal(data, &file); err != nil {
		t.Fatal(err)
	}
	for name, d := range map[string]*dialect{"postgresql": &postgres, "mysql": &mysql, "sqlite": &sqlite} {
		shared := file.Dialects[name]
		for _, pair := range [][2]string{{d.schema, shared.Schema}, {d.raise, shared.Raise}, {d.read, shared.Read}} {
			ours := strings.ReplaceAll(strings.Join(strings.Fields(pair[0]), " "), "%s", "{table}")
			if ours != pair[1] {
				t.Errorf("%s: got\n%s\nwant\n%s", name, ours, pair[1])
			}
		}
	}
}
