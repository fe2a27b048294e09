package main

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// Each table of the pages names the topic that measures it, and each topic has a table.
func TestThePageHasAllTopics(t *testing.T) {
	var described, measured []string
	for _, path := range []string{"benchmarks.md", "design/measurements.md"} {
		page, err := os.ReadFile("../../../docs/" + path)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range regexp.MustCompile("Topic `([a-z]+)`").FindAllSubmatch(page, -1) {
			described = append(described, string(m[1]))
		}
	}
	for _, topic := range topics {
		measured = append(measured, topic.name)
	}
	slices.Sort(described)
	slices.Sort(measured)
	if described = slices.Compact(described); !slices.Equal(described, measured) {
		t.Errorf("the pages have %v, but benchrun measures %v", described, measured)
	}
}

func TestUnknownTopic(t *testing.T) {
	if _, err := choose("memory,volume"); err == nil || !strings.Contains(err.Error(), `"volume"; choose from`) {
		t.Error(err)
	}
}
