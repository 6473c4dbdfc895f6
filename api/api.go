// Package api embeds the OpenAPI document, which describes every HTTP route of the server.
//
// openapi.yaml is the source. "go generate ./api" derives openapi.json and the tables of
// docs/reference/http-api.md from it, and tests check that they are current.
package api

import _ "embed" // for the document

//go:generate go test -run TestGenerated . -args -update

// YAML is the content of openapi.yaml. Callers must not modify it.
//
//go:embed openapi.yaml
var YAML []byte

// JSON is the same document as JSON. Callers must not modify it.
//
//go:embed openapi.json
var JSON []byte
