package main

import (
	"bytes"
	"os"
	"testing"
)

func TestCurrent(t *testing.T) {
	const path = "../../volume/xts/xts_amd64.s"
	want, err := generate()
	if err != nil {
		t.Fatal(err)
	}
	if have, err := os.ReadFile(path); err != nil || !bytes.Equal(have, want) {
		t.Fatalf("%s is not current (%v): run make generate", path, err)
	}
}
