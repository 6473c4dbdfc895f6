package api_test

import (
	"encoding/json"
	"math"
	"path"
	"slices"
	"strconv"
	"testing"

	"github.com/doubledutch-lock/doubledutch/api"
)

// Code generators use 32 bits for an integer without a format. No fencing token fits into them
// after a restore.
func TestLargeIntegersAreInt64(t *testing.T) {
	var root any
	if err := json.Unmarshal(api.JSON, &root); err != nil {
		t.Fatal(err)
	}

	largeNames := []string{"token", "revision", "applied_index", "AppliedIndex", "taken"}
	found := 0
	walkObjects("", root, func(at string, schema map[string]any) {
		maximum, _ := schema["maximum"].(float64)
		isLarge := maximum > math.MaxInt32 || slices.Contains(largeNames, path.Base(at))
		if schema["type"] != "integer" || !isLarge {
			return
		}

		found++
		if schema["format"] != "int64" {
			t.Errorf("%s lacks the format int64", at)
		}
	})
	if found == 0 {
		t.Error("the document has no large integers")
	}
}

// walkObjects calls visit with each object in a JSON value, and with its path.
func walkObjects(at string, value any, visit func(at string, object map[string]any)) {
	switch value := value.(type) {
	case map[string]any:
		visit(at, value)
		for name, child := range value {
			walkObjects(at+"/"+name, child, visit)
		}
	case []any:
		for i, child := range value {
			walkObjects(at+"/"+strconv.Itoa(i), child, visit)
		}
	}
}
