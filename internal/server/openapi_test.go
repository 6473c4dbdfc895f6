package server_test

import (
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/internal/server"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

func TestRoutesMatchOpenAPI(t *testing.T) {
	doc := servertest.Document(t)
	inTable := map[string]bool{}
	for _, rt := range server.RouteTable() {
		inTable[rt.Method+" "+rt.Pattern] = true
		if item := doc.Paths.Value(rt.Pattern); item == nil || item.GetOperation(rt.Method) == nil {
			t.Errorf("%s %s is not in the document", rt.Method, rt.Pattern)
		}
		if rt.Handle == nil || !strings.HasPrefix(rt.Pattern, "/") {
			t.Errorf("%s %s lacks a handler or a valid pattern", rt.Method, rt.Pattern)
		}
	}
	for path, item := range doc.Paths.Map() {
		for method := range item.Operations() {
			if !inTable[method+" "+path] {
				t.Errorf("%s %s is in the OpenAPI document but has no route", method, path)
			}
		}
	}
}
