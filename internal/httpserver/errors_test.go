package httpserver

import (
	"testing"

	"github.com/getkin/kin-openapi/openapi3"

	"github.com/doubledutch-lock/doubledutch/api"
	"github.com/doubledutch-lock/doubledutch/internal/apierr"
)

// The OpenAPI document must list exactly the error codes that the server has, with their statuses.
func TestDocumentedCodes(t *testing.T) {
	doc, err := openapi3.NewLoader().LoadFromData(api.JSON)
	if err != nil {
		t.Fatal(err)
	}
	documented := map[apierr.Code]bool{}
	for _, v := range doc.Components.Schemas["Code"].Value.Enum {
		s, _ := v.(string)
		documented[apierr.Code(s)] = true
		if _, ok := codeTable[apierr.Code(s)]; !ok {
			t.Errorf("the OpenAPI document has the unknown code %s", s)
		}
	}
	for code, info := range codeTable {
		if !documented[code] {
			t.Errorf("the code %s is not in the document", code)
		}
		if info.status < 400 || info.title == "" {
			t.Errorf("the code %s lacks a status or a title: %+v", code, info)
		}
	}
	for outcome, code := range apierr.OutcomeCodes() {
		if _, ok := codeTable[code]; !ok {
			t.Errorf("outcome %d has the code %s, which is not in the table", outcome, code)
		}
	}
}
