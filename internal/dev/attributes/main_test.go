package main

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
)

// TestCurrent: the committed page and JSON Schema are what the .proto files and the bundled types say.
func TestCurrent(t *testing.T) {
	const root = "../../.."
	for file, generate := range generated {
		want, err := generate(t.Context(), root)
		if err != nil {
			t.Fatal(err)
		}
		have, err := os.ReadFile(filepath.Join(root, file))
		if err != nil || !bytes.Equal(have, want) {
			t.Errorf("%s is not current: run make generate", file)
		}
	}
}
