// Package api has the JSON Schema of the configuration's documents. The API itself is in holdfast/v1.
package api

import _ "embed"

// Schema is the file holdfast.schema.json.
//
//go:embed holdfast.schema.json
var Schema string
