package config

import (
	"strings"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/group/catalog"
)

func TestInsideNeedsItsContainer(t *testing.T) {
	base := Parse(File{Name: "base", Text: read(t, "testdata/documented.yaml")}).Configuration()
	for rest, want := range map[string]string{
		", Inside: box}, requires: [box]":        "",
		", Inside: box}":                         "add box to requires",
		", Inside: job}":                         `has no container "job"`,
		"}, nodeAttributes: {n1: {Inside: box}}": "add box to requires",
	} {
		docs := Parse(File{Name: "group", Text: []byte(`{kind: Group, name: boxed, systemList: [n1], resources: [
			{name: box, type: Container, attributes: {Image: small}},
			{name: job, type: Process, attributes: {PathName: /bin/job` + rest + "}]}")})
		faults := docs.Check(base, catalog.Types(), false, catalog.Check)
		if !strings.Contains(lines(faults), want) || (want == "") != (len(faults) == 0) {
			t.Errorf("%s: %s", rest, lines(faults))
		}
	}
}
